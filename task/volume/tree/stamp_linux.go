package tree

import (
	"time"

	"golang.org/x/sys/unix"
)

// hasReliableStamps reports whether the file system updates a file's timestamps on the first write to each
// clean memory-mapped page. tmpfs does not, and the behavior of the file systems not listed here is unknown.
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

// fileTime returns the current time of the coarse clock that the kernel uses for file timestamps.
func fileTime() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // On failure the time is zero, so no file's timestamp is trusted.
	return now.Nano()
}

// age returns the time that has passed between a file's last change and now. If the result is not positive, a
// further change to the file could get the same timestamp.
func age(s Stamp, now int64) time.Duration {
	if s.Ctime%1e9 == 0 { // ext4 with small inodes stores timestamps in whole seconds.
		now -= now % 1e9
	}
	return time.Duration(now - s.Ctime)
}

// hasNoWriter reports whether no process has the file open or memory-mapped for writing. It tests this by
// requesting a read lease, which the kernel only grants if the file has no writers.
func hasNoWriter(fd int) bool {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}

// exposeWriters ensures that every later write to an open file updates the file's timestamps, and reports
// whether it succeeded. It may block on disk I/O.
func exposeWriters(fd int) bool {
	// Wait for writes in progress. A write first updates the timestamps and then copies the data, while it
	// holds the inode lock. ext4, btrfs and f2fs take the inode lock for this seek, and XFS takes it for the
	// reads that follow.
	if _, err := unix.Seek(fd, 0, unix.SEEK_DATA); err != nil && err != unix.ENXIO {
		return false
	}
	// Writes to a memory-mapped page that is already dirty do not update the file's timestamps. Writing the
	// page back to disk write-protects it, so that the next write is noticed.
	return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) == nil
}
