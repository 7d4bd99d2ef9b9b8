package collect

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestEntrySizes(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 1<<20)
	_, _ = rand.Read(data)
	if err := os.CopyFS(dir, fstest.MapFS{"logs/web/1": {Data: data}, "logs/db/1": {Data: data}}); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("logs", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	sizes, complete := entrySizes(t.Context(), dir)
	if !complete || sizes[filepath.Join(dir, "logs")]>>20 != 2 || sizes[filepath.Join(dir, "link")]>>20 != 0 {
		t.Errorf("sizes %v, complete %v", sizes, complete)
	}
}
