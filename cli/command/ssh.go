package command

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/multiplex"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// sshArgs returns the arguments of ssh for an address such as ssh://root@manager:22/run/shoal.sock.
func sshArgs(address string) ([]string, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if u.Hostname() == "" {
		return nil, fmt.Errorf("address of the daemon %q: the host name is missing", address)
	}
	var args []string
	if user := u.User.Username(); user != "" {
		args = append(args, "-l", user)
	}
	if u.Port() != "" {
		args = append(args, "-p", u.Port())
	}
	socket := u.Path
	if socket == "" || socket == "/" {
		socket = DefaultSocket
	}
	args = append(args, "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=15", "-T")
	return append(args, "--", u.Hostname(), "shoal", "--host", "unix://"+socket, "system", "dial-stdio"), nil
}

// startSSH runs the ssh command, and returns its input and output. ssh prints its own errors and prompts.
func (c *CLI) startSSH(address string) (net.Conn, error) {
	args, err := sshArgs(address)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("ssh", args...)
	cmd.Stderr = visible.Raw(c.Err)
	// Without this limit, if Stderr is not a file, Wait would also wait for child processes of ssh, such
	// as a proxy command.
	cmd.WaitDelay = time.Second
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	wait := sync.OnceValue(func() int {
		_ = cmd.Wait() // The error only repeats the exit code.
		return cmd.ProcessState.ExitCode()
	})
	kill := sync.OnceValue(func() error {
		_ = in.Close() // CloseWrite may have closed it.
		err := cmd.Process.Kill()
		wait()
		if errors.Is(err, os.ErrProcessDone) {
			return nil
		}
		return err
	})
	exitCode := func() int {
		defer time.AfterFunc(sshExitTimeout, func() { _ = kill() }).Stop() // Close returns the error.
		return wait()
	}
	return &multiplex.Pipes{Reader: &sshOutput{out: out, exitCode: exitCode}, Writer: in, OnClose: kill}, nil
}

// sshExitTimeout limits the wait for the exit code of an ssh process whose output has ended.
const sshExitTimeout = 2 * time.Second

// These are the exit codes of a shell that does not find a command, and of ssh for its own errors.
const (
	exitCommandNotFound = 127
	exitSSHFailed       = 255
)

// sshError says why ssh has ended before the daemon's first response. ssh has printed the details.
type sshError string

func (e sshError) Error() string { return string(e) }

func explainSSHExit(code int, readErr error) sshError {
	switch {
	case code == exitCommandNotFound:
		return "shoal is not installed on that server, or is not in the SSH user's PATH"
	case !errors.Is(readErr, io.EOF):
		return sshError(readErr.Error())
	case code == exitSSHFailed:
		return "ssh could not connect or log in"
	}
	return "the daemon is not running, or the SSH user may not use its socket"
}

// sshOutput is the stdout of an ssh process, without the greeting of the remote shell.
type sshOutput struct {
	out       io.Reader
	exitCode  func() int // exitCode waits for the process.
	responses io.Reader  // This is out after the greeting, or nil before the first read.
}

func (o *sshOutput) Read(p []byte) (n int, err error) {
	if o.responses == nil {
		if o.responses, err = skipGreeting(o.out); err != nil {
			return 0, explainSSHExit(o.exitCode(), err)
		}
	}
	return o.responses.Read(p)
}
