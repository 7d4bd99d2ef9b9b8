package tree

import (
	"time"

	"golang.org/x/sys/unix"
)

// directWriteTime is how long an asynchronous direct write is assumed to take at most.
// It sets the file's times when it is submitted, and a reader cannot wait for its end.
const directWriteTime = 5 * time.Second

// hasReliableStamps reports whether the file system sets a file's times at the first write
// to each clean page of a mapping. tmpfs does not; of others it is not known.
func hasReliableStamps(fd int) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(fd, &st) != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC:
		return true
	}
	return false
}

// fileTime reads the coarse clock from which the kernel takes the times of files.
func fileTime() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // zero makes no stamp count
	return now.Nano()
}

// age returns how long before now a file changed. Unless that is positive, another change
// could get the same time.
func age(s Stamp, now int64) time.Duration {
	if s.Ctime%1e9 == 0 { // ext4 with small inodes keeps only seconds
		now -= now % 1e9
	}
	return time.Duration(now - s.Ctime)
}

// hasNoWriter reports whether the file is neither open for writing nor mapped for it:
// only then does the kernel grant a read lease.
func hasNoWriter(fd int) bool {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}

// exposeWriters makes every later write to an open file change its times, and reports
// whether that worked. It may wait for the disk.
func exposeWriters(fd int) bool {
	// A write sets the times first and copies afterwards, holding the inode's lock. ext4,
	// btrfs and f2fs take that lock for this seek, and XFS for the reads that follow.
	if _, err := unix.Seek(fd, 0, unix.SEEK_DATA); err != nil && err != unix.ENXIO {
		return false
	}
	// Writes to a dirty page of a mapping leave no trace. Writeback protects the page again.
	return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) == nil
}
