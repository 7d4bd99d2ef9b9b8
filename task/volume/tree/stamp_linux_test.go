package tree

import (
	"os"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// awaitTick waits until modifying the file dir/name would give it a different timestamp. It skips the test on
// file systems whose timestamps are not trusted for change detection.
func awaitTick(t *testing.T, dir, name string) Stamp {
	d, err := Open(dir)
	must(t, err)
	defer d.Close()
	testenv.Need(t, testenv.Variant("a temporary directory on ext4, XFS or btrfs", hasReliableStamps(d.fds[0])))
	stamp, err := d.Stamp(name)
	for must(t, err); age(stamp, fileTime()) <= 0; {
		runtime.Gosched()
	}
	return stamp
}

func TestUnchangedFilesAreNotRead(t *testing.T) {
	dir, m := t.TempDir(), newMemory()
	must(t, os.WriteFile(dir+"/a", []byte("1"), 0o600), os.WriteFile(dir+"/b", []byte("1"), 0o600))
	before := awaitTick(t, dir, "b")
	first, err := Capture(t.Context(), dir, Options{Store: m.store})
	must(t, err)
	mtime := unix.NsecToTimespec(before.Mtime)
	must(t, os.WriteFile(dir+"/b", []byte("2"), 0), unix.UtimesNano(dir+"/b", []unix.Timespec{mtime, mtime}))
	_, err = Capture(t.Context(), dir, Options{Store: m.store, Known: first.Files})
	if must(t, err); !slices.Equal(m.paths, []string{"a", "b", "b"}) || m.bytes != 3 {
		t.Fatalf("read %q, and stored %d bytes", m.paths, m.bytes)
	}
}

// mapDirty creates a file, maps it into memory, closes the file, and then writes to the mapped page.
func mapDirty(t *testing.T, path string) []byte {
	f, err := os.Create(path)
	must(t, err, f.Truncate(4096))
	page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err, f.Close())
	t.Cleanup(func() { must(t, unix.Munmap(page)) })
	page[0] = 1
	return page
}

func TestWriteToDirtyPageIsCaptured(t *testing.T) {
	dir := t.TempDir()
	page := mapDirty(t, dir+"/a")
	awaitTick(t, dir, "a")
	s, err := Capture(t.Context(), dir, Options{Store: newMemory().store, Pause: pauseWith(func() { page[0]++ }, func() {})})
	if must(t, err); s.Files[1].Extents[0].Hash != Sum(page) {
		t.Fatal("the write is missing")
	}
}

func TestExposeWriters(t *testing.T) {
	dir := t.TempDir()
	page := mapDirty(t, dir+"/a")
	before := awaitTick(t, dir, "a")
	f, err := os.Open(dir + "/a")
	must(t, err)
	defer f.Close()
	if hasNoWriter(int(f.Fd())) || !exposeWriters(int(f.Fd())) {
		t.Fatal("the mapping was overlooked, or cannot be protected")
	}
	if page[0]++; awaitTick(t, dir, "a").Matches(before) {
		t.Fatal("a write left the stamp as it was")
	}
}
