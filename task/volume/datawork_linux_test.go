package volume

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestChangeOfAnExistingFileCountsAsAWrite(t *testing.T) {
	root, started := t.TempDir(), time.Now().Add(time.Hour)
	file := filepath.Join(root, "base", "table")
	must(t, os.Mkdir(filepath.Dir(file), 0o700))
	must(t, os.WriteFile(file, nil, 0o600))
	if hasChangedSince(t.Context(), root, started) {
		t.Error("a file of the predecessor counts")
	}
	must(t, os.Chtimes(file, started, started.Add(time.Second)))
	if !hasChangedSince(t.Context(), root, started) {
		t.Error("the write was not found")
	}
}
