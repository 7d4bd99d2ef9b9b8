//go:build unix

package wal

import (
	"errors"
	"os"
	"syscall"
)

// lock tries to lock the file for this process, and reports whether the file was unlocked before.
func lock(f *os.File) (free bool, err error) {
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}
