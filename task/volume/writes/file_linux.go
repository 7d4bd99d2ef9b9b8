package writes

import (
	"errors"
	"maps"
	"slices"

	"golang.org/x/sys/unix"
)

// FileID identifies a file within a file system, even after its inode number is reused.
type FileID struct {
	Inode      uint64
	generation int64
}

const anyGeneration = -1

// getGeneration is the request FS_IOC_GETVERSION. It differs from FS_IOC_GETFLAGS only in its type letter.
const getGeneration = unix.FS_IOC_GETFLAGS&^0xff00 | 'v'<<8

// Identify returns the ID of an open file, or an error if the file cannot be watched.
func (w *Watcher) Identify(fd int) (FileID, error) {
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_INO, &st); err != nil {
		return FileID{}, err
	}
	if unix.Mkdev(st.Dev_major, st.Dev_minor) != w.device || st.Attributes&unix.STATX_ATTR_DAX != 0 {
		return FileID{}, errors.ErrUnsupported
	}
	generation, err := unix.IoctlGetUint32(fd, getGeneration)
	return FileID{st.Ino, int64(generation)}, err
}

// File collects the writes to one file for one reader.
type File struct {
	ID      FileID
	watcher *Watcher
	seen    unix.Stat_t // the state at the end of the last Take

	// The watcher's mutex guards the following fields.
	written blockSet
	// zeroing has the ranges of system calls that may still be running.
	zeroing      blockSet
	isKnown      bool // only the recorded ranges have changed since the last Take
	usesDirectIO bool
}

// Watch starts to collect the writes to a file.
func (w *Watcher) Watch(id FileID) *File {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := &File{ID: id, watcher: w, written: blockSet{}, zeroing: blockSet{}}
	w.files[id.Inode] = append(w.files[id.Inode], f)
	return f
}

// Fork returns another reader of the file, whose next Take returns the same ranges.
func (f *File) Fork() *File {
	w := f.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	fork := *f
	fork.written, fork.zeroing = maps.Clone(f.written), maps.Clone(f.zeroing)
	w.files[f.ID.Inode] = append(w.files[f.ID.Inode], &fork)
	return &fork
}

// Close stops collecting writes.
func (f *File) Close() {
	w, inode := f.watcher, f.ID.Inode
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files[inode] = slices.DeleteFunc(w.files[inode], func(other *File) bool { return other == f })
	if len(w.files[inode]) == 0 {
		delete(w.files, inode)
	}
}

func (f *File) record(e effect, r Range) {
	switch {
	case e == written:
		f.written.add(r)
	case e == zeroing:
		f.zeroing.add(r)
	case e == directDone && r.Length == -int64(unix.EAGAIN): // The request will be repeated.
	case e == directDone && r.Length >= 0 && r.Length <= r.Offset:
		f.usesDirectIO = true
		f.written.add(Range{r.Offset - r.Length, r.Length})
	default: // The file was truncated, or a direct write has failed at an unknown offset.
		f.isKnown = false
	}
}

func (f *File) isTracked() bool {
	w := f.watcher
	return w.failure == nil && !w.untracked[f.ID] && !w.untracked[FileID{f.ID.Inode, anyGeneration}]
}

// IsUnchanged reports whether nothing was written between the last Take and the last Watcher.Sync.
func (f *File) IsUnchanged() bool {
	f.watcher.mu.Lock()
	defer f.watcher.mu.Unlock()
	return f.isKnown && f.isTracked() && len(f.written) == 0 && len(f.zeroing) == 0
}

// Take returns the sorted ranges that were written since the last call. If isKnown is false, any part of the file may have
// changed. Data that is read after Take stays valid until a later call reports its range. fd is the open file, and isPaused
// says that no writer is inside a system call.
func (f *File) Take(fd int, isPaused bool) (ranges []Range, isKnown bool) {
	var now unix.Stat_t
	statErr := unix.Fstat(fd, &now)
	// A write sets the modification time before its event. Seeking waits for the inode's lock, and so for that event.
	_, _ = unix.Seek(fd, 0, unix.SEEK_DATA)
	wasOverwritten := now.Mtim != f.seen.Mtim && now.Size == f.seen.Size
	ranges, isKnown = f.takeEvents(isPaused, wasOverwritten)
	statErr = errors.Join(statErr, unix.Fstat(fd, &f.seen))
	return ranges, isKnown && statErr == nil
}

func (f *File) takeEvents(isPaused, wasOverwritten bool) (ranges []Range, isKnown bool) {
	f.watcher.mu.Lock()
	defer f.watcher.mu.Unlock()
	f.watcher.drain()
	f.written.addAll(f.zeroing)
	ranges = f.written.ranges()
	// As a precaution, a change needs an event that explains it. The event of an asynchronous direct write can come later.
	isUnexplained := wasOverwritten && len(ranges) == 0 && !f.usesDirectIO
	isKnown = f.isKnown && f.isTracked() && !isUnexplained
	f.isKnown = true
	clear(f.written)
	if isPaused {
		clear(f.zeroing)
	}
	return ranges, isKnown
}
