package imagegc

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{"images": new(content)})
}

func id(c string) string { return "sha256:" + strings.Repeat(c, 64) }

func local(c string, tags ...string) api.LocalImage {
	return api.LocalImage{ID: id(c), Tags: tags, Digests: []string{"web@" + id(c + "f")[:71]}}
}

// TestOwnImages checks whether an image counts as pulled by shoal or as the user's, after various events on
// the engine.
func TestOwnImages(t *testing.T) {
	v1, v2 := local("1", "web:v1"), local("2", "web:v2")
	for name, c := range map[string]struct {
		happens func(r *Record)
		image   api.LocalImage
		own     bool
	}{
		"pulled for a task": {func(r *Record) { r.Pulled(nil, "web:v1", v1) }, v1, true},
		"pulled by digest": {func(r *Record) {
			r.Pulled(nil, "web:v1@"+id("1"), local("1"))
		}, local("1"), true},
		"never pulled": {func(r *Record) { r.Pulled(nil, "web:v1", v1) }, v2, false},
		"was there before": {func(r *Record) {
			r.Pulled([]api.LocalImage{v1}, "web:v1", v1)
		}, v1, false},
		"was there before, under another name": {func(r *Record) {
			r.Pulled([]api.LocalImage{local("1", "mine:v1")}, "web:v1", local("1", "mine:v1", "web:v1"))
		}, local("1", "mine:v1", "web:v1"), false},
		"got another name from a task": {func(r *Record) {
			r.Pulled(nil, "web:v1", v1)
			r.Pulled([]api.LocalImage{v1}, "web:stable", local("1", "web:v1", "web:stable"))
		}, local("1", "web:v1", "web:stable"), true},
		"got another name from the user": {func(r *Record) { r.Pulled(nil, "web:v1", v1) }, local("1", "web:v1", "mine:v1"), false},
		"got a name from the user that a task uses later": {func(r *Record) {
			r.Pulled(nil, "web:v1", v1)
			r.Pulled([]api.LocalImage{local("1", "web:v1", "web:stable")}, "web:stable", local("1", "web:v1", "web:stable"))
		}, local("1", "web:v1", "web:stable"), false},
		"pulled by the user from another repository": {
			func(r *Record) { r.Pulled(nil, "web:v1", v1) },
			api.LocalImage{ID: id("1"), Tags: []string{"web:v1"}, Digests: []string{"mine@" + id("a")}},
			false,
		},
		"removed, and pulled by the user": {func(r *Record) {
			r.Pulled(nil, "web:v1", v1)
			r.Update(nil, time.Now())
		}, v1, false},
	} {
		path := filepath.Join(t.TempDir(), "images.json")
		r := OpenRecord(path, zap.NewNop())
		c.happens(r)
		for _, when := range []string{"", ", after a restart"} {
			if _, own := r.lastUse(&Image{LocalImage: c.image}); own != c.own {
				t.Errorf("%s%s: shoal's own = %t, want %t", name, when, own, c.own)
			}
			r = OpenRecord(path, zap.NewNop())
		}
	}
}

func TestUnreadableRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "images.json")
	for _, text := range []string{"{", `{"Images":{"a":null}}`, `null`, ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := OpenRecord(path, zap.NewNop())
		v1 := local("1", "web:v1")
		r.Pulled(nil, "web:v1", v1)
		r.Update([]Image{{LocalImage: v1, InUse: true}}, time.Now())
		if _, own := OpenRecord(path, zap.NewNop()).lastUse(&Image{LocalImage: v1}); !own {
			t.Errorf("after a file with %q, nothing is remembered", text)
		}
	}
}
