package writes

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// selfTest changes an unnamed file in several ways, and returns an error unless each change causes the expected event.
// Tracepoints are not a stable interface: a kernel may have them, and use other code for its writes.
func (w *Watcher) selfTest(dir string) error {
	const size = 4 * blockSize
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return fmt.Errorf("create a test file: %w", err)
	}
	defer closeFD(fd)
	id, err := w.Identify(fd)
	if err != nil {
		return fmt.Errorf("identify a test file: %w", err)
	}
	// The buffer is populated, because ext4 truncates the file if a page fault interrupts an appending write.
	aligned, err := unix.Mmap(-1, 0, size, unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_POPULATE)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(aligned) }()
	second := []Range{{size, size}}
	direct := second
	if !w.TracksDirectIO() {
		direct = nil
	}
	const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	steps := []struct {
		name   string
		change func() error
		want   []Range // nil if the changes must be unknown
	}{
		{"writes", func() error { return writeWithFlags(fd, 0, aligned, size) }, second},
		{"direct writes", func() error { return writeWithFlags(fd, unix.O_DIRECT, aligned, size) }, direct},
		{"holes", func() error { return unix.Fallocate(fd, punch, size, size) }, second},
		{"truncation", func() error { return unix.Ftruncate(fd, size) }, nil},
		{"memory mappings", func() error { return mapOnce(fd, size) }, nil},
	}
	f := w.Watch(id)
	defer f.Close()
	f.takeEvents(true, false)
	for _, step := range steps {
		w.mu.Lock()
		delete(w.untracked, FileID{id.Inode, anyGeneration})
		w.mu.Unlock()
		if err := step.change(); err != nil {
			return fmt.Errorf("test the tracking of %s: %w", step.name, err)
		}
		if err := w.Sync(); err != nil {
			return err
		}
		if got, isKnown := f.takeEvents(true, false); isKnown != (step.want != nil) || isKnown && !slices.Equal(got, step.want) {
			return fmt.Errorf("the kernel does not report %s as expected", step.name)
		}
	}
	return nil
}

func writeWithFlags(fd, flags int, data []byte, offset int64) error {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags); err != nil {
		return err
	}
	_, err := unix.Pwrite(fd, data, offset)
	return err
}

func mapOnce(fd, size int) error {
	mapping, err := unix.Mmap(fd, 0, size, unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	return unix.Munmap(mapping)
}
