//go:build unix

package command

import "syscall"

// ownSession detaches the daemon from this terminal, so that closing the terminal or pressing Ctrl-C does not
// stop the daemon.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
