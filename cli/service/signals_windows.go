package service

import (
	"os"
	"syscall"
)

// passedSignals returns the signals that "shoal run" forwards to the container, with their names.
func passedSignals() map[os.Signal]string {
	return map[os.Signal]string{os.Interrupt: "INT", syscall.SIGTERM: "TERM"}
}
