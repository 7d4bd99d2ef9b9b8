package projectdir

import (
	"io/fs"
	"syscall"
)

// OwnerOf returns a file's owner, which is also its owner in a container that Docker Compose starts on this machine.
func OwnerOf(info fs.FileInfo) (uid, gid int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}
