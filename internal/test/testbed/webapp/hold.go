package webapp

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

// These are the events that Hold writes to its log, each followed by the task's name.
const (
	HoldLocked    = "locked"
	HoldRefused   = "refused"   // another process has the lock
	HoldSignalled = "signalled" // the process received SIGTERM
)

// Hold locks the file "lock" in a directory until the process is killed, and appends its events to the file
// "log" in the same directory.
func Hold(dir, task string) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	lock, err := os.Create(filepath.Join(dir, "lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	event := HoldLocked
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		event = HoldRefused
	}
	for {
		if _, err := fmt.Fprintln(log, event, task); err != nil {
			return err
		}
		<-signals
		event = HoldSignalled
	}
}
