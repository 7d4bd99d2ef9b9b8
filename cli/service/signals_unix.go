//go:build unix

package service

import (
	"os"
	"syscall"
)

// passedSignals returns the signals that "shoal run" forwards to the container, with their names. Signals are
// sent by name because their numbers differ between operating systems.
func passedSignals() map[os.Signal]string {
	return map[os.Signal]string{
		syscall.SIGHUP: "HUP", syscall.SIGINT: "INT", syscall.SIGQUIT: "QUIT", syscall.SIGTERM: "TERM",
		syscall.SIGUSR1: "USR1", syscall.SIGUSR2: "USR2", syscall.SIGALRM: "ALRM",
	}
}
