//go:build !linux

package projectfiles

import (
	"errors"
	"io/fs"
	"os"
)

// Nodes run only on Linux. These declarations let the package compile into the client for other systems.

func openAs(*os.Root, string, fs.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

func renameAt(*os.File, string, *os.File, string) error { return errors.ErrUnsupported }

func statOf(fs.FileInfo) (inode uint64, uid, gid int) { return 0, 0, 0 }

func syncFileSystem(*os.File) error { return errors.ErrUnsupported }

func changeTime(fs.FileInfo) int64 { return 0 }

type writeWatcher struct{ notify func() }

func (*writeWatcher) add(string) error { return errors.ErrUnsupported }

func (*writeWatcher) close() {}
