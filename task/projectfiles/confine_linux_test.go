package projectfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests start from the state that exists if a container replaces an entry just after the daemon has checked it.

func TestLinkStaysInsideItsCopy(t *testing.T) {
	files, err := os.OpenRoot(t.TempDir())
	check(t, err)
	f := &folder{files: files}
	defer f.files.Close()
	check(t, f.files.WriteFile("other", []byte("a copy of one file"), 0o600))
	check(t, f.files.WriteFile("written", nil, 0o600))
	check(t, f.files.MkdirAll("copy/dir", 0o700))
	check(t, f.files.Symlink("..", "copy/up"))
	check(t, f.files.Symlink("../..", "copy/dir/up"))
	for _, name := range []string{"up/other", "dir/up/other", "up/copy/up/other"} {
		if err := f.link("written", "copy", name); err == nil {
			t.Errorf("%s was linked", name)
		}
	}
	if content, err := f.files.ReadFile("other"); err != nil || len(content) == 0 {
		t.Errorf("the other copy was replaced: %q, %v", content, err)
	}
}

func TestReplacedEntriesAreNotOpened(t *testing.T) {
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	check(t, err)
	defer root.Close()
	check(t, root.WriteFile("file", nil, 0o600))
	check(t, root.Symlink("file", "symlink"))
	check(t, unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	for _, name := range []string{"symlink", "pipe"} {
		if err := setOwnerAndMode(root, name, os.Getuid(), os.Getgid(), 0o777); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if info, err := root.Stat("file"); err != nil || info.Mode() != 0o600 {
		t.Errorf("the target of the symlink is now %v, %v", info, err)
	}
}
