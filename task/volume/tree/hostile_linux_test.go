package tree

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestRaces keeps swapping a directory and a file with a FIFO and with symlinks that point outside the tree,
// while the tree is being read and written. Nothing outside the tree may be affected.
func TestRaces(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(outside+"/x", []byte("secret"), 0o600), os.Mkdir(dir+"/d", 0o755), os.WriteFile(dir+"/d/x", []byte("1"), 0o600))
	must(t, os.WriteFile(dir+"/f", []byte("2"), 0o600), os.Symlink(outside, dir+"/d2"), os.Symlink(outside+"/x", dir+"/f2"), unix.Mkfifo(dir+"/f3", 0o600))
	want := treetest.Describe(t, outside)
	var paused sync.Mutex
	var swapper sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer func() { stop(); swapper.Wait() }()
	swapper.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			other := []string{"/d2", "/f2", "/f3"}[i%3]
			paused.Lock()
			_ = unix.Renameat2(unix.AT_FDCWD, dir+other[:2], unix.AT_FDCWD, dir+other, unix.RENAME_EXCHANGE)
			paused.Unlock()
		}
	})
	m := newMemory()
	for range 200 {
		_, err := Capture(ctx, dir, Options{Store: m.store, Pause: pauseWith(paused.Lock, paused.Unlock)})
		must(t, err)
	}
	if m.chunks[Sum([]byte("secret"))] != nil {
		t.Error("read a file outside of the tree")
	}
	d, err := Open(dir)
	must(t, err)
	defer d.Close()
	for range 2000 { // These operations may fail, but must never touch files outside the tree.
		for _, path := range []string{"d/x", "f"} {
			if f, err := d.Update(path); err == nil {
				must(t, f.Truncate(0), f.Close())
			}
		}
		_ = d.Put(&Entry{Path: "f", Kind: Regular, Mode: 0o777})
	}
	treetest.Same(t, outside, want)
}

func TestWritesStayInside(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(outside+"/x", []byte("secret"), 0o600))
	want := treetest.Describe(t, outside)
	d, err := Open(dir)
	must(t, err)
	defer d.Close()
	for _, e := range []Entry{
		{Path: "link", Kind: Directory},
		{Path: "link/x", Kind: Regular},
		{Path: "link/x", Kind: Fifo},
		{Path: "y", Kind: Hardlink, Target: "link/x"},
		{Path: outside + "/x", Kind: Fifo},
		{Path: "../002/x", Kind: Fifo},
	} {
		must(t, d.Put(&Entry{Path: "link", Kind: Symlink, Target: outside, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}), d.Remove("link/x"))
		_ = d.Put(&e) // Put may either fail or replace the symlink, but must not follow the symlink.
		treetest.Same(t, outside, want)
	}
}

func TestMountsAreNotEntered(t *testing.T) {
	dir := treetest.Tmpfs(t, "1m")
	must(t, os.Mkdir(dir+"/a", 0o755), os.Mkdir(dir+"/b", 0o755), os.WriteFile(dir+"/a/x", nil, 0o600))
	must(t, unix.Mount(dir+"/a", dir+"/b", "", unix.MS_BIND, ""))
	d, err := Open(dir)
	must(t, err)
	defer d.Close()
	if err := d.Remove("b"); err == nil {
		t.Error("removed a mount")
	}
	if files, err := d.Walk(t.Context()); err != nil || len(files) != 4 {
		t.Errorf("got %v, %v; want ., a, a/x and b", files, err)
	}
}

func TestPauseThatDoesNotHold(t *testing.T) {
	dir, m, broken := t.TempDir(), newMemory(), errors.New("restarted")
	_, err := Capture(t.Context(), dir, Options{Store: m.store, Pause: func(context.Context) (func() error, error) {
		return func() error { return broken }, os.WriteFile(dir+"/a", nil, 0o600)
	}})
	if !errors.Is(err, broken) || len(m.paths) > 0 {
		t.Errorf("got %v, and stored %q", err, m.paths)
	}
	_, err = Capture(t.Context(), dir, Options{Store: func(context.Context, *Content) ([]Extent, error) {
		return nil, os.Truncate(dir+"/a", 1)
	}})
	if !errors.Is(err, ErrWritten) || !strings.Contains(err.Error(), dir+"/a") {
		t.Errorf("with a writer and no pause: %v", err)
	}
}

func FuzzDecoder(f *testing.F) {
	entry := AppendEntry(nil, &Entry{Path: "a/\xff", Kind: Regular, Mtime: -1, Size: 9, Xattrs: []Xattr{{"user.a", []byte{0}}}})
	whole := AppendExtents(entry, []Extent{{Range: Range{1, 8}}})
	for i := range whole {
		f.Add(whole[:i+1])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		d := Decoder{Rest: data}
		if e, extents := d.Entry(), d.Extents(); d.Err == nil {
			again := Decoder{Rest: AppendExtents(AppendEntry(nil, &e), extents)}
			if got := again.Entry(); !got.Equal(&e) || len(again.Extents()) != len(extents) {
				t.Fatalf("%+v became %+v", e, got)
			}
		}
	})
}
