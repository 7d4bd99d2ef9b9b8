package projectdir

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tree creates files. A name that ends with a slash is a directory.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if strings.HasSuffix(name, "/") {
			check(t, os.MkdirAll(path, 0o755))
			continue
		}
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, []byte(content), 0o644))
	}
	return dir
}

func TestIgnorePatterns(t *testing.T) {
	for _, c := range []struct{ patterns, ignored, kept string }{
		{"data", "data data/ a/data", "database"},
		{"/data/", "data/", "data a/data/"},
		{"a/b", "a/b", "x/a/b"},
		{"*.log\n!keep.log", "x.log a/x.log", "keep.log xlog"},
		{"data/*", "data/x", "data/"},
		{"data/**", "data/x data/x/y", "data/"},
		{"a/**/b", "a/b a/x/y/b", "a/xb"},
		{"**/cache", "cache a/cache", "caches"},
		{"\ufeffdb?\r\n[a-c]x  \r\n[!0-9]y", "db1 bx ay", "db dx 1y"},
		{"#a\n\\#b\n\\!c\n[", "#b !c [", "#a c"},
		{"größe", "größe", "grosse"},
	} {
		dir := tree(t, map[string]string{".gitignore": c.patterns})
		rules := ignoreRules{}.enter(dir)
		for want, names := range map[bool]string{true: c.ignored, false: c.kept} {
			for name := range strings.FieldsSeq(names) {
				if got := rules.ignores(filepath.Join(dir, name), strings.HasSuffix(name, "/")); got != want {
					t.Errorf("%q: %s is ignored: %v", c.patterns, name, got)
				}
			}
		}
	}
}

func TestInspect(t *testing.T) {
	top := tree(t, map[string]string{
		".git/info/exclude": "private", ".gitignore": "pgdata/\nvar\n",
		"app/.gitignore": "uploads/*\n!uploads/.gitkeep\n",
		"app/empty/":     "", "app/kept/.gitkeep": "", "app/shape/a/.keep": "", "app/pgdata/PG_VERSION": "", "app/var/db/x": "",
		"app/uploads/.gitkeep": "", "app/uploads/x": "", "app/self/.gitignore": "*", "app/self/x": "", "app/private/x": "",
		"app/conf/sub/x": "", "files/x": "",
	})
	d := Dir{Path: filepath.Join(top, "app")}
	for name, want := range map[string]Content{
		"none": Missing, "empty": Empty, "kept": Empty, "shape": Empty, "pgdata": Ignored, "var/db": Ignored, "uploads": Ignored,
		"self": Ignored, "private": Ignored, "conf": Folder, "conf/sub/x": File, "pgdata/PG_VERSION": File, "../files": Folder, ".": Folder,
	} {
		if got, err := d.Inspect(filepath.Join(d.Path, name)); got != want || err != nil {
			t.Errorf("%s: content %d, want %d: %v", name, got, want, err)
		}
	}
	d.Checkout = true
	if got, _ := d.Inspect(filepath.Join(d.Path, "pgdata")); got != Folder {
		t.Errorf("a directory that a commit contains has content %d", got)
	}

	home := tree(t, map[string]string{".git/": "", ".gitignore": "*", "app/conf/x": ""})
	if got, _ := (Dir{Path: filepath.Join(home, "app")}).Inspect(filepath.Join(home, "app/conf")); got != Folder {
		t.Errorf("in a repository that ignores the whole project, a directory has content %d", got)
	}
}

func listing(t *testing.T, a *Archive) (lines []string) {
	t.Helper()
	plain, err := gzip.NewReader(bytes.NewReader(slices.Concat(a.Parts...)))
	check(t, err)
	r := tar.NewReader(plain)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		check(t, err)
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %c %o %s", h.Name, h.Typeflag, h.Mode, h.Linkname)))
	}
}

func TestPack(t *testing.T) {
	dir := tree(t, map[string]string{".git/HEAD": "", ".gitignore": ".env", ".env": "x", "run.sh": "x", "empty/": "", "data/x": ""})
	for name, mode := range map[string]os.FileMode{".": 0o750, ".gitignore": 0o600, "empty": 0o777, "run.sh": 0o755 | os.ModeSetuid} {
		check(t, os.Chmod(filepath.Join(dir, name), mode))
	}
	check(t, os.Symlink("/etc/passwd", filepath.Join(dir, "link")))
	d, options := Dir{Path: dir}, PackOptions{Without: []string{filepath.Join(dir, "data")}}
	first, err := d.Pack(dir, options)
	check(t, err)
	want := []string{"root 5 750", "root/.gitignore 0 600", "root/empty 5 777", "root/link 2 777 /etc/passwd", "root/run.sh 0 755"}
	if got := listing(t, first); !slices.Equal(got, want) || !slices.Equal(first.Ignored, []string{".env"}) {
		t.Errorf("packed %q without %q", got, first.Ignored)
	}

	check(t, os.Chtimes(filepath.Join(dir, "run.sh"), time.Unix(1, 0), time.Unix(1, 0)))
	check(t, os.RemoveAll(filepath.Join(dir, "data")))
	second, err := d.Pack(dir, options)
	check(t, err)
	if !bytes.Equal(first.Parts[0], second.Parts[0]) {
		t.Error("a file's time or an excluded directory changed the archive")
	}
}

func TestSmallEditChangesOnePart(t *testing.T) {
	large := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	dir := tree(t, map[string]string{"a.conf": "one", "large": string(large)})
	before, err := Dir{Path: dir}.Pack(dir, PackOptions{})
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "a.conf"), bytes.Repeat([]byte("two"), 1000), 0o644))
	after, err := Dir{Path: dir}.Pack(dir, PackOptions{})
	check(t, err)
	if len(before.Parts) != 3 || len(after.Parts) != 3 || len(listing(t, after)) != 3 {
		t.Fatalf("%d parts, then %d", len(before.Parts), len(after.Parts))
	}
	for i, part := range after.Parts {
		if len(part) >= api.MaxProjectPart || bytes.Equal(part, before.Parts[i]) != (i > 0) {
			t.Errorf("part %d has %d bytes; unchanged: %v", i, len(part), bytes.Equal(part, before.Parts[i]))
		}
	}
}

func TestTooLarge(t *testing.T) {
	dir := tree(t, map[string]string{"large": ""})
	check(t, os.Truncate(filepath.Join(dir, "large"), api.MaxProjectBytes+1))
	if _, err := (Dir{Path: dir}).Pack(dir, PackOptions{}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestPartsBeyondTheBudgetAreReadAgain(t *testing.T) {
	dir := t.TempDir()
	large := filepath.Join(dir, "large")
	data := make([]byte, 3*partSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(large, data, 0o644); err != nil {
		t.Fatal(err)
	}
	archive, err := Dir{Path: dir}.Pack(dir, PackOptions{Budget: new(2 * partSize)})
	if err != nil || len(archive.Parts) != 1 || len(archive.Blobs) != 4 {
		t.Fatalf("%d of %d parts are in memory: %v", len(archive.Parts), len(archive.Blobs), err)
	}
	var got []api.Blob
	collect := func(_ api.Blob, part []byte) error {
		got = append(got, api.BlobOf(part))
		return nil
	}
	wanted := []api.Blob{archive.Blobs[0], archive.Blobs[2]}
	if err := archive.EachPart(wanted, collect); err != nil || !slices.Equal(got, wanted) {
		t.Errorf("got %v, want %v: %v", got, wanted, err)
	}
	if err := os.WriteFile(large, make([]byte, len(data)), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := archive.EachPart(wanted, collect); err == nil || !strings.Contains(err.Error(), "changed while it was sent") {
		t.Errorf("after a change: %v", err)
	}
}
