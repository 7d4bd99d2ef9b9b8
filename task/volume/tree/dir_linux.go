package tree

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Dir is an open directory tree. Dir resolves paths one component at a time and never follows symlinks, so no
// path can escape from the tree. It is not safe for concurrent use.
type Dir struct {
	path string
	only string // if set, the name of the only entry of the root directory that a walk lists
	// The directories of the most recently resolved path stay open, because the next path probably shares
	// them. fds[0] is the root directory, and fds[i+1] is the subdirectory names[i] of fds[i].
	fds   []int
	names []string
}

// Open opens the directory tree at path, which must exist.
func Open(path string) (*Dir, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return &Dir{path: path, fds: []int{fd}}, nil
}

// Close closes the file descriptors of the directory tree.
func (d *Dir) Close() error {
	d.closeDirsBelow(0)
	return unix.Close(d.fds[0])
}

// closeDirsBelow closes the cached directory descriptors that are more than depth levels below the root.
func (d *Dir) closeDirsBelow(depth int) {
	for _, fd := range d.fds[depth+1:] {
		unix.Close(fd)
	}
	d.fds, d.names = d.fds[:depth+1], d.names[:depth]
}

// fail wraps err with the name of the operation and the file's path. It returns nil if err is nil.
func (d *Dir) fail(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: filepath.Join(d.path, shorten(path)), Err: err}
}

// parent returns a descriptor of the directory that contains path, and the last component of path. The
// descriptor is valid until the next call. If create is true, parent creates missing directories and replaces
// any file that has the name of a needed directory.
func (d *Dir) parent(path string, create bool) (fd int, name string, err error) {
	if err := CheckPath(path); err != nil {
		return -1, "", err
	}
	for depth := 0; ; depth++ {
		name, rest, more := strings.Cut(path, "/")
		if path = rest; more && depth < len(d.names) && d.names[depth] == name {
			continue
		}
		d.closeDirsBelow(depth)
		if !more {
			return d.fds[depth], name, nil
		}
		fd, err := openDir(d.fds[depth], name)
		if create && isGone(err) {
			if err = replace(d.fds[depth], name, func() error { return unix.Mkdirat(d.fds[depth], name, 0o700) }); err == nil {
				fd, err = openDir(d.fds[depth], name)
			}
		}
		if err != nil {
			return -1, "", err
		}
		d.fds, d.names = append(d.fds, fd), append(d.names, name)
	}
}

// openDir opens a subdirectory of parent. It fails with EXDEV if the subdirectory is a mount point.
func openDir(parent int, name string) (int, error) {
	fd, err := unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil || name == Root {
		return fd, err
	}
	var st, above unix.Statx_t
	if err = statx(fd, "", &st); err == nil && st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		// Before Linux 5.8, a mount point can only be detected by comparing device numbers.
		if err = statx(parent, "", &above); err == nil && (st.Dev_major != above.Dev_major || st.Dev_minor != above.Dev_minor) {
			err = unix.EXDEV
		}
	}
	if err == nil && isMount(&st) {
		err = unix.EXDEV
	}
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// handle is an O_PATH descriptor, which refers to a file without opening the file for I/O. Creating a handle
// has no side effects on FIFOs and devices. The handle keeps referring to the same file even if the file is
// renamed or replaced.
type handle struct {
	fd int
	File
}

// openHandle returns an O_PATH handle for path, together with the file's stat metadata. The caller must close the handle.
func (d *Dir) openHandle(path string) (handle, error) {
	parent, name, err := d.parent(path, false)
	if err != nil {
		return handle{}, err
	}
	fd, err := unix.Openat(parent, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return handle{}, err
	}
	var st unix.Statx_t
	if err := statx(fd, "", &st); err != nil {
		unix.Close(fd)
		return handle{}, err
	}
	return handle{fd, fileFromStatx(path, &st)}, nil
}

func (h *handle) close() { unix.Close(h.fd) }

// proc returns the file's path under /proc/self/fd, for system calls that do not accept O_PATH descriptors.
// If the file is a symlink, those system calls act on the link itself, not on its target.
func (h *handle) proc() string { return "/proc/self/fd/" + strconv.Itoa(h.fd) }

var errKind = errors.New("a file of a different type exists at this path")

// open opens a regular file.
func (h *handle) open(flags int) (int, error) {
	if h.Kind != Regular {
		return -1, errKind
	}
	fd, err := unix.Open(h.proc(), flags|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if err == unix.EPERM { // Only the file's owner and root may use O_NOATIME.
		return unix.Open(h.proc(), flags|unix.O_CLOEXEC, 0)
	}
	return fd, err
}

// isGone reports whether err means that the file at a path was removed or was replaced by another type of file.
func isGone(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) || errors.Is(err, errKind)
}

func statx(fd int, name string, st *unix.Statx_t) error {
	return unix.Statx(fd, name, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, unix.STATX_BASIC_STATS, st)
}

func isMount(st *unix.Statx_t) bool { return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 }

// fileTypeBits maps each Kind to the kernel's file type bits (S_IFMT).
var fileTypeBits = [...]uint32{
	Directory: unix.S_IFDIR, Regular: unix.S_IFREG, Symlink: unix.S_IFLNK, Fifo: unix.S_IFIFO,
	Socket: unix.S_IFSOCK, CharDevice: unix.S_IFCHR, BlockDevice: unix.S_IFBLK,
}

// fileFromStatx converts the result of statx to a File.
func fileFromStatx(path string, st *unix.Statx_t) File {
	f := File{
		Entry: Entry{Path: path, Mode: uint32(st.Mode) & 0o7777, UID: st.Uid, GID: st.Gid, Mtime: nanoseconds(st.Mtime)},
		Stamp: Stamp{st.Ino, int64(st.Size), nanoseconds(st.Mtime), nanoseconds(st.Ctime)},
	}
	for kind, format := range fileTypeBits {
		if format == uint32(st.Mode)&unix.S_IFMT {
			f.Kind = Kind(kind)
		}
	}
	switch f.Kind {
	case Regular:
		f.Size = int64(st.Size)
	case CharDevice, BlockDevice:
		f.Device = unix.Mkdev(st.Rdev_major, st.Rdev_minor)
	}
	return f
}

// nanoseconds converts a timestamp to Unix nanoseconds. It clamps the timestamp to the years 1678 to 2262,
// the range that fits in 64 bits.
func nanoseconds(t unix.StatxTimestamp) int64 {
	const limit = math.MaxInt64/1_000_000_000 - 1
	return min(max(t.Sec, -limit), limit)*1e9 + int64(t.Nsec)
}
