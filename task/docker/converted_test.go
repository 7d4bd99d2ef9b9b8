package docker

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/image"

	"github.com/shoal-cluster/shoal/task/images"
)

// A node reports a converted image by the cluster's ID, also after a restart, and if it stands for several builds.
func TestIDsOfConvertedImage(t *testing.T) {
	const local, built = "sha256:10ca1", "shoal.internal/shop/web:"
	loaded := false
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		_, path, _ := strings.Cut(r.URL.Path, "/images/")
		switch name := strings.TrimSuffix(path, "/json"); {
		case name == "":
			_, _ = w.Write([]byte("[]"))
		case name == "json":
			_ = json.NewEncoder(w).Encode([]image.Summary{{ID: local}})
		case !loaded || strings.HasPrefix(name, "sha256:") && name != local:
			w.WriteHeader(http.StatusNotFound)
		default:
			_ = json.NewEncoder(w).Encode(image.InspectResponse{ID: local})
		}
	}))
	t.Cleanup(engine.Close)
	dir := t.TempDir()
	open := func() *Engine {
		e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), StateDir: dir})
		t.Cleanup(func() { _ = e.Close() })
		return e
	}
	for _, tag := range []string{"a", "b"} {
		e := open()
		if _, err := e.Images.NameFor(t.Context(), local, built+tag); err != nil {
			t.Fatal(err)
		}
		if err := e.Images.RecordConversion(t.Context(), local, images.Conversion{ID: "sha256:" + tag, Name: built + tag}); err != nil {
			t.Fatal(err)
		}
		loaded = true
	}
	e := open()
	for _, c := range []struct{ name, asked, want string }{
		{built + "a", "sha256:b", "sha256:a"},
		{built + "b", "sha256:a", "sha256:b"},
		{built + "base", "sha256:a", "sha256:a"},
		{"app", "sha256:b", "sha256:b"},
		{"app", local, local},
	} {
		found, err := e.Images.Image(t.Context(), c.name, []string{c.asked, "sha256:c"})
		if err != nil || found.ID != c.want || !slices.Equal(found.Held, []string{c.asked}) {
			t.Errorf("%+v: %+v, %v", c, found, err)
		}
	}
	if held, err := e.Images.HeldImages(t.Context(), []string{"sha256:a", "sha256:c"}); err != nil || len(held) != 1 {
		t.Errorf("held: %v, %v", held, err)
	}
	if all, err := e.Images.Images(t.Context()); err != nil || !slices.Equal(all[0].ClusterIDs, []string{"sha256:a", "sha256:b"}) {
		t.Errorf("images for garbage collection: %+v, %v", all, err)
	}
	for ref, refused := range map[string]bool{local: true, "10c": true, "cafe": false, "sha256:a": false, built + "a": false} {
		if err := e.Images.refuseLocalID(t.Context(), ref); (err != nil) != refused {
			t.Errorf("%s: %v", ref, err)
		}
	}
}
