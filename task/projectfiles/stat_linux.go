package projectfiles

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// openAs opens a file for reading if it has the given type, and otherwise fails with fs.ErrNotExist. It checks the
// type first, because opening a device can affect the host, and opening a named pipe blocks.
func openAs(root *os.Root, name string, fileType fs.FileMode) (*os.File, error) {
	handle, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	info, err := handle.Stat()
	if err != nil {
		return nil, err
	}
	if info.Mode().Type() != fileType {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	// O_NONBLOCK keeps the call from waiting for a container that holds a lease on the file.
	return os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", handle.Fd()), os.O_RDONLY|unix.O_NONBLOCK, 0)
}

func renameAt(fromDir *os.File, from string, toDir *os.File, to string) error {
	return os.NewSyscallError("renameat", unix.Renameat(int(fromDir.Fd()), from, int(toDir.Fd()), to))
}

func statOf(info fs.FileInfo) (inode uint64, uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return stat.Ino, int(stat.Uid), int(stat.Gid)
}

func syncFileSystem(f *os.File) error {
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

func changeTime(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }
