//go:build unix

package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
)

// DirLock keeps a second daemon from using a data directory.
type DirLock struct{ file *os.File }

// LockDir locks a data directory, and creates the directory if necessary. The kernel releases the lock when
// the process exits for any reason, so a held lock always belongs to a running process.
func LockDir(dir string) (*DirLock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		owner, _ := io.ReadAll(io.LimitReader(f, 32)) // The owner's process ID is only used in the error message.
		_ = f.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		by := "another process"
		if pid := strings.TrimSpace(string(owner)); pid != "" {
			by = "pid " + pid
		}
		return nil, errdefs.ErrFailedPrecondition.WithMessage(
			fmt.Sprintf("data directory %s is already in use by %s: stop that daemon first, or choose another directory with --data-dir", dir, by),
		)
	}
	err = f.Truncate(0)
	if err == nil {
		_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("write %s: %w", path, err), f.Close())
	}
	return &DirLock{f}, nil
}

// Unlock releases the lock. The lock file is not removed, because otherwise two daemons could hold locks on
// two different files with the same name.
func (l *DirLock) Unlock() error { return l.file.Close() }
