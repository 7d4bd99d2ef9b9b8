package wal

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves disk space beyond the end of a file. It does not return an error if the filesystem does
// not support reservations or is too full, because a later write allocates the space that it needs.
func allocate(f *os.File, at, length int64) (reserved bool, err error) {
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, at, length)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EINTR) {
		return false, nil
	}
	return err == nil, err
}

// overwritesInPlace reports whether the filesystem is known to reuse the blocks of a file. A copy-on-write filesystem
// needs new space for each write after the first.
func overwritesInPlace(f *os.File) bool {
	var info unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &info); err != nil {
		return false
	}
	return info.Type == unix.EXT4_SUPER_MAGIC || info.Type == unix.XFS_SUPER_MAGIC
}

// forgetCached flushes the file to disk and drops it from the kernel's page cache, so that it is read from
// the disk again.
func (f *file) forgetCached() error {
	if err := f.sync(); err != nil {
		return err
	}
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// sync waits until all written data and the file's size are on disk.
func (f *file) sync() error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
