package writes

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var must = treetest.Must

func create(t *testing.T, path string) int {
	must(t, os.WriteFile(path, make([]byte, 8*blockSize), 0o600))
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { closeFD(fd) })
	return fd
}

func start(t *testing.T, dir string, direct []source) (*Watcher, error) {
	treetest.NeedTracepoints(t)
	var st unix.Stat_t
	must(t, unix.Stat(dir, &st))
	w, err := newWatcher(dir, uint64(st.Dev), direct)
	if err == nil {
		t.Cleanup(w.close)
	}
	return w, err
}

func watch(t *testing.T, w *Watcher, fd int) *File {
	id, err := w.Identify(fd)
	must(t, err)
	f := w.Watch(id)
	wantUnknown(t, f, fd)
	return f
}

func wantUnknown(t *testing.T, f *File, fd int) {
	t.Helper()
	if got, isKnown := f.Take(fd, true); isKnown {
		t.Fatalf("the changes are %v, want unknown", got)
	}
}

func wantRanges(t *testing.T, f *File, fd int, isPaused bool, want ...Range) {
	t.Helper()
	if got, isKnown := f.Take(fd, isPaused); !isKnown || !slices.Equal(got, want) {
		t.Fatalf("the changes are %v (known: %t), want %v", got, isKnown, want)
	}
}

func TestEachReaderGetsTheWrittenRanges(t *testing.T) {
	for _, option := range []string{"defaults", "nodelalloc", "data=journal"} {
		t.Run(option, func(t *testing.T) {
			dir := treetest.Ext4(t, option)
			w, err := start(t, dir, directSources())
			must(t, err)
			fd := create(t, dir+"/file")
			first, second := watch(t, w, fd), watch(t, w, fd)
			must(t, writeWithFlags(fd, 0, []byte("ab"), 2*blockSize-1), unix.Fsync(fd))
			wantRanges(t, first, fd, false, Range{blockSize, 2 * blockSize})
			wantRanges(t, first, fd, false)
			must(t, writeWithFlags(fd, 0, []byte("c"), 5<<30))
			wantRanges(t, second, fd, false, Range{blockSize, 2 * blockSize}, Range{5 << 30, blockSize})

			// The event of a hole comes before the change, so only a pause proves that the change is complete.
			must(t, unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 1, 1))
			wantRanges(t, second, fd, false, Range{0, blockSize})
			wantRanges(t, second, fd, true, Range{0, blockSize})
			wantRanges(t, second, fd, false)

			must(t, unix.Futimes(fd, []unix.Timeval{{Sec: 1}, {Sec: 1}})) // This looks like a write without an event.
			wantUnknown(t, second, fd)
		})
	}
}

func TestFilesWithWritableMappingsAreNotTracked(t *testing.T) {
	dir := treetest.Ext4(t)
	mapped := func(name string, protection int) (int, []byte) {
		fd := create(t, dir+name)
		memory, err := unix.Mmap(fd, 0, blockSize, protection, unix.MAP_SHARED)
		must(t, err)
		t.Cleanup(func() { must(t, unix.Munmap(memory)) })
		return fd, memory
	}
	early, _ := mapped("/early", unix.PROT_WRITE)
	w, err := start(t, dir, directSources())
	must(t, err)
	wantUnknown(t, watch(t, w, early), early)
	late, _ := mapped("/late", unix.PROT_WRITE)
	wantUnknown(t, watch(t, w, late), late)

	fd, memory := mapped("/read-only", unix.PROT_READ)
	f := watch(t, w, fd)
	wantRanges(t, f, fd, true)
	must(t, unix.Mprotect(memory, unix.PROT_WRITE))
	wantUnknown(t, f, fd)
}

func TestLostEvents(t *testing.T) {
	treetest.NeedTracepoints(t)
	dir := treetest.Ext4(t)
	var pool Pool
	w, err := pool.Acquire(t.Context(), dir)
	must(t, err)
	defer pool.Release(w)
	fd, noisy := create(t, dir+"/file"), create(t, dir+"/noisy")
	f := watch(t, w, fd)
	must(t, writeWithFlags(fd, 0, []byte("a"), 0))

	const smallestEvent = 40
	w.mu.Lock() // This stops the reader.
	for i := 0; err == nil && i < len(w.rings)*ringSize(len(w.rings))/smallestEvent; i++ {
		_, err = unix.Pwrite(noisy, []byte("b"), 0)
	}
	w.mu.Unlock()
	must(t, err)
	wantUnknown(t, f, fd)
	if err := w.Sync(); !errors.Is(err, errLost) || f.IsUnchanged() {
		t.Fatalf("after the loss: %v, unchanged: %t", err, f.IsUnchanged())
	}
	next, err := pool.Acquire(t.Context(), dir)
	must(t, err)
	defer pool.Release(next)
	wantRanges(t, watch(t, next, fd), fd, true)
}

func TestDisabledEventsAreNoticed(t *testing.T) {
	w, err := start(t, treetest.Ext4(t), directSources())
	must(t, err)
	must(t, unix.IoctlSetInt(w.rings[0].fds[0], unix.PERF_EVENT_IOC_DISABLE, 0))
	if err := w.Sync(); !errors.Is(err, errProcessors) {
		t.Fatal(err)
	}
}

func TestKernelWithoutCompletionEvents(t *testing.T) {
	dir := treetest.Ext4(t)
	w, err := start(t, dir, directSources()[1:])
	must(t, err)
	fd := create(t, dir+"/file")
	f := watch(t, w, fd)
	aligned, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err, writeWithFlags(fd, 0, aligned, 0))
	wantRanges(t, f, fd, true, Range{0, blockSize})
	must(t, writeWithFlags(fd, unix.O_DIRECT, aligned, 0), unix.Munmap(aligned))
	wantUnknown(t, f, fd)
	wantUnknown(t, f, fd)
}

func TestUnsuitableKernelsAreRefused(t *testing.T) {
	dir := treetest.Ext4(t)
	for name, want := range map[string]string{"iomap/missing": "no tracepoint", "ext4/ext4_unlink_enter": "does not report direct writes"} {
		if _, err := start(t, dir, []source{{name: name, effect: directDone}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: %v", name, err)
		}
	}
}
