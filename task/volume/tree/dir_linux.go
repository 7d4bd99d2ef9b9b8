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

// Dir is an open tree. It resolves paths one name at a time and follows no symlink, so
// no path leads out of it. It is not safe for concurrent use.
type Dir struct {
	path string
	// The directories of the last path stay open, as the next one probably shares them.
	// fds[0] is the root, and fds[i+1] is names[i] in fds[i].
	fds   []int
	names []string
}

// Open opens the tree at path, which must exist.
func Open(path string) (*Dir, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return &Dir{path: path, fds: []int{fd}}, nil
}

// Close closes the tree.
func (d *Dir) Close() error {
	d.leave(0)
	return unix.Close(d.fds[0])
}

// leave closes the directories that are deeper than depth.
func (d *Dir) leave(depth int) {
	for _, fd := range d.fds[depth+1:] {
		unix.Close(fd)
	}
	d.fds, d.names = d.fds[:depth+1], d.names[:depth]
}

// fail adds the operation and the file to an error, if there is one.
func (d *Dir) fail(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: filepath.Join(d.path, shorten(path)), Err: err}
}

// parent returns the directory that has path, valid until the next call, and the name in
// it. With create, it makes missing directories, and replaces what is in their way.
func (d *Dir) parent(path string, create bool) (fd int, name string, err error) {
	if err := CheckPath(path); err != nil {
		return -1, "", err
	}
	for depth := 0; ; depth++ {
		name, rest, more := strings.Cut(path, "/")
		if path = rest; more && depth < len(d.names) && d.names[depth] == name {
			continue
		}
		d.leave(depth)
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

// openDir opens a directory of the same mount, or fails with EXDEV.
func openDir(parent int, name string) (int, error) {
	fd, err := unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil || name == Root {
		return fd, err
	}
	var st, above unix.Statx_t
	if err = statx(fd, "", &st); err == nil && st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		// Before Linux 5.8, only the device tells mounts apart.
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

// handle refers to a file without opening it (O_PATH). That has no effect on fifos and
// devices, and the file stays the same one whatever happens to its name.
type handle struct {
	fd int
	File
}

// pin returns a handle of path, with what stat says of it. The caller closes it.
func (d *Dir) pin(path string) (handle, error) {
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
	return handle{fd, describe(path, &st)}, nil
}

func (h *handle) close() { unix.Close(h.fd) }

// proc names the file for system calls that refuse handles. If the file is a symlink,
// they reach the link, and not its target.
func (h *handle) proc() string { return "/proc/self/fd/" + strconv.Itoa(h.fd) }

var errKind = errors.New("another kind of file is in its place")

// open opens a regular file.
func (h *handle) open(flags int) (int, error) {
	if h.Kind != Regular {
		return -1, errKind
	}
	fd, err := unix.Open(h.proc(), flags|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if err == unix.EPERM { // O_NOATIME is for the owner and root
		return unix.Open(h.proc(), flags|unix.O_CLOEXEC, 0)
	}
	return fd, err
}

// isGone reports whether an error means that a path no longer leads to what it did.
func isGone(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) || errors.Is(err, errKind)
}

func statx(fd int, name string, st *unix.Statx_t) error {
	return unix.Statx(fd, name, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, unix.STATX_BASIC_STATS, st)
}

func isMount(st *unix.Statx_t) bool { return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 }

// formats has the kernel's type bits for each kind.
var formats = [...]uint32{
	Directory: unix.S_IFDIR, Regular: unix.S_IFREG, Symlink: unix.S_IFLNK, Fifo: unix.S_IFIFO,
	Socket: unix.S_IFSOCK, CharDevice: unix.S_IFCHR, BlockDevice: unix.S_IFBLK,
}

// describe converts the result of stat.
func describe(path string, st *unix.Statx_t) File {
	f := File{
		Entry: Entry{Path: path, Mode: uint32(st.Mode) & 0o7777, UID: st.Uid, GID: st.Gid, Mtime: nanoseconds(st.Mtime)},
		Stamp: Stamp{st.Ino, int64(st.Size), nanoseconds(st.Mtime), nanoseconds(st.Ctime)},
	}
	for kind, format := range formats {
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

// nanoseconds limits a time to the years 1678 to 2262, which 64 bits can hold.
func nanoseconds(t unix.StatxTimestamp) int64 {
	const limit = math.MaxInt64/1_000_000_000 - 1
	return min(max(t.Sec, -limit), limit)*1e9 + int64(t.Nsec)
}
