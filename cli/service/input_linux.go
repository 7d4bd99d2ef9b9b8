package service

import (
	"os"

	"golang.org/x/sys/unix"
)

// bytesInPipe returns how many bytes can be read from a pipe at once, or 0 if that is unknown.
func bytesInPipe(pipe *os.File, _ os.FileInfo) int64 {
	n, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ)
	return int64(n)
}
