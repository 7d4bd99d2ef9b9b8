package command

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"sync"
	"time"

	"shoal/cli/multiplex"
	"shoal/cluster/lib/visible"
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
	kill := sync.OnceValue(func() error {
		_ = in.Close() // CloseWrite may have closed it.
		err := cmd.Process.Kill()
		_ = cmd.Wait() // The error only reports that the process was killed.
		return err
	})
	return &multiplex.Pipes{Reader: &sshOutput{out: out}, Writer: in, OnClose: kill}, nil
}

// sshOutput is the stdout of an ssh process, without the greeting of the remote shell.
type sshOutput struct {
	out       io.Reader
	responses io.Reader // This is out after the greeting, or nil before the first read.
}

func (o *sshOutput) Read(p []byte) (n int, err error) {
	if o.responses == nil {
		if o.responses, err = skipGreeting(o.out); err != nil {
			return 0, err
		}
	}
	return o.responses.Read(p)
}
