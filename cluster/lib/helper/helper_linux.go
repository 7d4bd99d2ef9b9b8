// Package helper starts the daemon's helper processes: the process that keeps the API sockets open, the
// built-in reverse proxy, the processes that serve WireGuard devices, and the watchdog that stops tasks whose
// lease has expired.
//
// A helper process outlives the daemon that starts it, even across an upgrade. Its command line, its
// inherited files and its protocol must therefore stay compatible between releases.
package helper

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Command describes how to start a helper process.
type Command struct {
	// Args is the command line, starting with the program's name.
	Args []string
	// Path is the program to run. If it is empty, Args[0] is run.
	Path string
	// Files are inherited by the process as its file descriptors 3, 4, and so on.
	Files []*os.File
}

// Process is a helper process that this daemon has started.
type Process struct {
	process *os.Process
	exited  chan error
}

// Start starts a helper process in a session of its own and in the root directory. The process inherits the daemon's
// environment and its standard error, which is the log.
func Start(c Command) (*Process, error) {
	if len(c.Args) == 0 {
		return nil, errors.New("the command line of the helper process is empty")
	}
	program := c.Path
	if program == "" {
		program = c.Args[0]
	}
	cmd := exec.Command(program)
	cmd.Args = c.Args
	cmd.Dir = "/"
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = c.Files
	// Start a new process session (setsid), because the helper process must outlive the daemon.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{process: cmd.Process, exited: make(chan error, 1)}
	go func() { p.exited <- cmd.Wait() }() // Wait in the background, because the helper process may outlive this daemon.
	return p, nil
}

// StartWithSocket starts a helper process that gets the absolute path of dir as its last argument, and inherits
// control as file descriptor 3. The socket is listening already, so the caller can connect without waiting.
func StartWithSocket(command []string, dir string, control *net.UnixListener) error {
	file, err := control.File()
	if err != nil {
		return fmt.Errorf("pass the control socket: %w", err)
	}
	defer file.Close()
	dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}
	_, err = Start(Command{Args: append(slices.Clone(command), dir), Files: []*os.File{file}})
	return err
}

// pollInterval is how often AwaitReady checks the process.
const pollInterval = 5 * time.Millisecond

// AwaitReady calls ready until it returns true or an error. AwaitReady fails if the helper process exits
// first, and kills a process that is not ready within timeout. If ctx is canceled, the process keeps running.
// name identifies the process in error messages.
func (p *Process) AwaitReady(ctx context.Context, name string, timeout time.Duration, ready func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	late := time.After(timeout)
	for {
		if ok, err := ready(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case err := <-p.exited:
			return fmt.Errorf("%s ended at once (%v): it has said why in the daemon's log", name, err)
		case <-late:
			return errors.Join(fmt.Errorf("%s was not ready within %s", name, timeout), p.process.Kill())
		}
	}
}
