package tree

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Create creates an empty regular file and any missing parent directories. It replaces existing files that
// conflict with the path. Until Put sets their metadata, only the current user can access the new file and
// directories.
func (d *Dir) Create(path string) (*os.File, error) {
	var fd int
	err := d.make(path, func(parent int, name string) (err error) {
		fd, err = unix.Openat(parent, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		return err
	})
	if err != nil {
		return nil, d.fail("create", path, err)
	}
	return os.NewFile(uintptr(fd), filepath.Join(d.path, path)), nil
}

// Update opens an existing regular file for writing.
func (d *Dir) Update(path string) (*os.File, error) {
	h, err := d.openHandle(path)
	if err != nil {
		return nil, d.fail("open", path, err)
	}
	defer h.close()
	fd, err := h.open(unix.O_WRONLY)
	if err != nil {
		return nil, d.fail("open", path, err)
	}
	return os.NewFile(uintptr(fd), filepath.Join(d.path, path)), nil
}

// Put makes the file at e.Path match the entry e. A regular file must already exist, and Put sets its size
// and metadata. Put creates any other type of file, with parent directories, in the same way as Create. An
// existing directory keeps its contents.
//
// Call Put for a hard link after the link's target. Call Put for a directory after its contents, because
// writing the contents changes the directory's modification time.
func (d *Dir) Put(e *Entry) error {
	if e.Kind == Hardlink {
		return d.fail("link", e.Path, d.link(e))
	}
	if e.Kind != Regular && e.Path != Root {
		if err := d.make(e.Path, func(parent int, name string) error { return makeNode(parent, name, e) }); err != nil {
			return d.fail("create", e.Path, err)
		}
	}
	h, err := d.openHandle(e.Path)
	if err != nil {
		return d.fail("open", e.Path, err)
	}
	defer h.close()
	return d.fail("set the metadata of", e.Path, h.setMetadata(e))
}

// Stamp returns the current Stamp (inode, size and timestamps) of the file at path.
func (d *Dir) Stamp(path string) (Stamp, error) {
	var st unix.Statx_t
	parent, name, err := d.parent(path, false)
	if err == nil {
		err = statx(parent, name, &st)
	}
	return fileFromStatx(path, &st).Stamp, d.fail("stat", path, err)
}

// Remove removes a file, or a directory with all its contents. A path that does not exist is not an error.
func (d *Dir) Remove(path string) error {
	parent, name, err := d.parent(path, false)
	if err == nil {
		err = removeAll(parent, name)
	}
	if isGone(err) {
		return nil
	}
	return d.fail("remove", path, err)
}

// Sync flushes a regular file or a directory to disk. Other file types cannot be opened for fsync, so Sync
// flushes their parent directory instead.
func (d *Dir) Sync(path string) error {
	h, err := d.openHandle(path)
	if err != nil {
		return d.fail("open", path, err)
	}
	defer h.close()
	if h.Kind != Regular && h.Kind != Directory {
		return d.Sync(Parent(path))
	}
	fd, err := unix.Open(h.proc(), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		err = errors.Join(unix.Fsync(fd), unix.Close(fd))
	}
	return d.fail("sync", path, err)
}

// SyncAll flushes the whole file system to disk, including data that other processes wrote to it.
func (d *Dir) SyncAll() error { return d.fail("sync", Root, unix.Syncfs(d.fds[0])) }

func (d *Dir) make(path string, create func(parent int, name string) error) error {
	parent, name, err := d.parent(path, true)
	if err != nil {
		return err
	}
	return replace(parent, name, func() error { return create(parent, name) })
}

// replace calls create. If a file with that name already exists, replace removes the file and calls create again.
func replace(parent int, name string, create func() error) error {
	if err := create(); err != unix.EEXIST {
		return err
	}
	if err := removeAll(parent, name); err != nil {
		return err
	}
	return create()
}

func makeNode(parent int, name string, e *Entry) error {
	switch e.Kind {
	case Directory:
		var st unix.Statx_t
		if statx(parent, name, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
			return nil
		}
		return unix.Mkdirat(parent, name, 0o700)
	case Symlink:
		return unix.Symlinkat(e.Target, parent, name)
	case Fifo, Socket, CharDevice, BlockDevice:
		return unix.Mknodat(parent, name, fileTypeBits[e.Kind]|0o600, int(e.Device))
	}
	return unix.EINVAL
}

func (d *Dir) link(e *Entry) error {
	from, target, err := d.parent(e.Target, false)
	if err == nil { // Duplicate the descriptor of the target's directory, because resolving the link's path may close it.
		from, err = unix.FcntlInt(uintptr(from), unix.F_DUPFD_CLOEXEC, 0)
	}
	if err != nil {
		return err
	}
	defer unix.Close(from)
	return d.make(e.Path, func(parent int, name string) error { return unix.Linkat(from, target, parent, name, 0) })
}

// setMetadata applies the size, owner, extended attributes, mode and modification time of e to the file. The
// order matters: changing the size or owner clears file capabilities and the setuid bit, and setting an ACL
// changes the mode.
func (h *handle) setMetadata(e *Entry) error {
	if h.Kind != e.Kind {
		return errKind
	}
	if h.Kind == Regular && h.Size != e.Size {
		if err := unix.Truncate(h.proc(), e.Size); err != nil {
			return err
		}
	}
	if h.UID != e.UID || h.GID != e.GID {
		if err := unix.Fchownat(h.fd, "", int(e.UID), int(e.GID), unix.AT_EMPTY_PATH); err != nil {
			return err
		}
	}
	xattrErr := h.setXattrs(e.Xattrs)
	if xattrErr != nil && !errors.Is(xattrErr, ErrXattrsNotStored) {
		return xattrErr
	}
	return cmp.Or(h.setModeAndTime(e), xattrErr)
}

func (h *handle) setModeAndTime(e *Entry) error {
	// Linux accepts O_PATH descriptors for setting the mode since 6.6, and for setting timestamps since 5.8.
	// Older kernels need the slower fallback through /proc.
	if h.Kind != Symlink && unix.Fchmodat(h.fd, "", e.Mode, unix.AT_EMPTY_PATH) != nil {
		if err := unix.Chmod(h.proc(), e.Mode); err != nil {
			return err
		}
	}
	mtime, err := unix.TimeToTimespec(time.Unix(0, e.Mtime))
	if err != nil {
		return err
	}
	times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, mtime}
	if unix.UtimesNanoAt(h.fd, "", times, unix.AT_EMPTY_PATH) == nil {
		return nil
	}
	return unix.UtimesNano(h.proc(), times)
}

func removeAll(parent int, name string) error {
	if name == Root {
		return unix.EBUSY
	}
	if err := unix.Unlinkat(parent, name, 0); err != unix.EISDIR {
		return err
	}
	fd, err := openDir(parent, name)
	if err != nil {
		return err
	}
	dir := os.NewFile(uintptr(fd), name)
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	for _, name := range names {
		err = cmp.Or(err, removeAll(fd, name))
	}
	return cmp.Or(err, unix.Unlinkat(parent, name, unix.AT_REMOVEDIR))
}
