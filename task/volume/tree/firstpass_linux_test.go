package tree

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCaptureContinuesAFirstPass(t *testing.T) {
	dir := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) { check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	var stored map[string]string
	options := Options{
		SpoolDir:   t.TempDir(),
		StoreLater: true,
		Pause:      func(context.Context) (func() error, error) { return func() error { return nil }, nil },
		Store: func(_ context.Context, c *Content) (extents []Extent, _ error) {
			for i, r := range c.Changed {
				data, err := io.ReadAll(c.Open(i))
				check(err)
				stored[c.Path] += string(data)
				extents = append(extents, Extent{Range: r, Hash: Sum(data)})
			}
			return extents, nil
		},
	}
	captureAll := func() Snapshot {
		t.Helper()
		stored = map[string]string{}
		snapshot, err := Capture(t.Context(), dir, options)
		check(err)
		if diff := cmp.Diff(map[string]string{"same": "old", "changed": "new", "added": "new"}, stored); diff != "" {
			t.Errorf("stored (-want +got):\n%s", diff)
		}
		return snapshot
	}
	for _, name := range []string{"same", "changed", "removed"} {
		write(name, "old")
	}
	var err error
	options.FirstPass, err = MakeFirstPass(t.Context(), dir, options)
	check(err)
	write("changed", "new")
	write("added", "new")
	check(os.Remove(filepath.Join(dir, "removed")))
	snapshot := captureAll()

	// This pass relies on a snapshot that is gone by the time of the capture.
	options.FirstPass, err = MakeFirstPass(t.Context(), dir, Options{SpoolDir: options.SpoolDir, Known: snapshot.Files})
	check(err)
	captureAll()
}
