package content

import "golang.org/x/sys/unix"

func measureDisk(dir string) (size, free uint64, ok bool) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, 0, false
	}
	unit := uint64(stat.Bsize)
	return stat.Blocks * unit, stat.Bavail * unit, stat.Blocks > 0
}
