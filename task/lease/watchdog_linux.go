package lease

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lockFile is locked for as long as a watchdog process runs.
	lockFile = "watchdog.lock"
	// The process inherits the lock, and a pipe on which it says that it has started.
	lockFD, readyFD = 3, 4
	// startTime limits how long the daemon waits for that.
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
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", // the program's file may have been replaced or removed
		Args: append(slices.Clone(h.Command), h.Dir), Dir: "/", Stderr: os.Stderr,
		ExtraFiles:  []*os.File{lock, ready},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}, // it must outlive the daemon
	}
	if err := errors.Join(cmd.Start(), ready.Close()); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }()                         // it may outlive us
	_ = started.SetReadDeadline(time.Now().Add(startTime)) // fails only on a closed pipe
	if _, err := started.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("the process did not start: %w", err)
	}
	return nil
}

// Watch is the watchdog process for the leases in a directory. It returns when none is left to
// watch, and not before: it ignores the signals that ask it to. It writes no log, which could block.
func Watch(dir string) error {
	if unix.Flock(lockFD, unix.LOCK_EX|unix.LOCK_NB) != nil {
		return errors.New("this process is started by the daemon, which passes its lock")
	}
	signal.Ignore(unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0) // not allowed in all containers
	_, _ = unix.Write(readyFD, []byte{0})                            // the daemon may have ended
	dog := NewWatchdog(Host{Dir: dir})
	for {
		next, watching := dog.Round()
		if !watching {
			// A daemon that has just stored a lease and found the lock taken relies on this process.
			_ = unix.Flock(lockFD, unix.LOCK_UN) // cannot fail on an open file
			if next, watching = dog.Round(); !watching || unix.Flock(lockFD, unix.LOCK_EX|unix.LOCK_NB) != nil {
				return nil
			}
		}
		// Unlike Go's timers, this one is due at once when the host wakes from a suspension.
		at := unix.NsecToTimespec(int64(next))
		_ = unix.ClockNanosleep(unix.CLOCK_BOOTTIME, unix.TIMER_ABSTIME, &at, nil) // an interruption only adds a round
	}
}
