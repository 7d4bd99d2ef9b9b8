package lease

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/helper"
)

const (
	// lockFile is the name of the file that is locked while a watchdog process is running.
	lockFile = "watchdog.lock"
	// The watchdog process inherits two file descriptors: the lock file, and a pipe on which it signals that
	// it has started.
	lockFD, readyFD = 3, 4
	// startTime is how long the daemon waits for the watchdog process to signal that it has started.
	startTime = 10 * time.Second
)

// StartWatchdog implements Machine.
func (h Host) StartWatchdog() error {
	if err := os.MkdirAll(h.Dir, 0o700); err != nil {
		return err
	}
	lock, err := os.OpenFile(h.path(lockFile), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	switch err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil
	case err != nil:
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	started, ready, err := os.Pipe()
	if err != nil {
		return err
	}
	defer started.Close()
	_, err = helper.Start(helper.Command{
		Path:  "/proc/self/exe", // the executable on disk may have been replaced or removed
		Args:  append(slices.Clone(h.Command), h.Dir),
		Files: []*os.File{lock, ready},
	})
	if err := errors.Join(err, ready.Close()); err != nil {
		return err
	}
	_ = started.SetReadDeadline(time.Now().Add(startTime)) // fails only on a closed pipe
	if _, err := started.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("the process did not start: %w", err)
	}
	return nil
}

// Watch is the main function of the watchdog process for the leases in a directory. It returns only when no
// lease is left to watch, and it ignores termination signals. It writes no logs, because a write could block.
func Watch(dir string) error {
	if unix.Flock(lockFD, unix.LOCK_EX|unix.LOCK_NB) != nil {
		return errors.New("this process must be started by the daemon, which passes it the lock file")
	}
	signal.Ignore(unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	// The error is ignored. Protecting this process from the OOM killer may fail if the daemon runs in a
	// container that does not allow it.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	_, _ = unix.Write(readyFD, []byte{0}) // may fail if the daemon has already exited
	dog := NewWatchdog(Host{Dir: dir})
	for {
		next, watching := dog.Round()
		if !watching {
			// Check the leases once more after releasing the lock. A daemon that has just stored a lease and
			// found the lock taken relies on this process to watch that lease.
			_ = unix.Flock(lockFD, unix.LOCK_UN) // cannot fail on an open file
			if next, watching = dog.Round(); !watching || unix.Flock(lockFD, unix.LOCK_EX|unix.LOCK_NB) != nil {
				return nil
			}
		}
		// Unlike Go's timers, a sleep on CLOCK_BOOTTIME counts time in suspend, so an overdue sleep returns
		// as soon as the host resumes.
		at := unix.NsecToTimespec(int64(next))
		// an interrupted sleep only causes an extra iteration
		_ = unix.ClockNanosleep(unix.CLOCK_BOOTTIME, unix.TIMER_ABSTIME, &at, nil)
	}
}
