package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"time"

	"shoal/internal/visible"
)

// sshConn is a connection to the socket of a daemon on another machine, through the ssh command.
type sshConn struct {
	io.ReadCloser                // its output
	in            io.WriteCloser // its input
	cmd           *exec.Cmd
	to            string
}

// sshArgs returns the arguments of ssh for an address such as ssh://root@manager:22/run/shoal.sock.
func sshArgs(address string) ([]string, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if u.Hostname() == "" {
		return nil, fmt.Errorf("address of the daemon %q: the name of the machine is missing", address)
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
	return append(args, "-o", "ConnectTimeout=30", "-T", "--", u.Hostname(), "shoal", "--host", "unix://"+socket, "system", "dial-stdio"), nil
}

// dialSSH connects through ssh, which prints its own errors and questions.
func (c *CLI) dialSSH(address string) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		args, err := sshArgs(address)
		if err != nil {
			return nil, err
		}
		cmd := exec.Command("ssh", args...) // not bound to the context, which is only for connecting
		cmd.Stderr = visible.Raw(c.Err)
		cmd.WaitDelay = time.Second // if Stderr is not a file, Wait also waits for children of ssh, such as a proxy command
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
		return &sshConn{ReadCloser: out, in: in, cmd: cmd, to: address}, nil
	}
}

func (c *sshConn) Write(p []byte) (int, error) { return c.in.Write(p) }

// CloseWrite tells the daemon that nothing more comes.
func (c *sshConn) CloseWrite() error { return c.in.Close() }

// Close ends ssh.
func (c *sshConn) Close() error {
	err := errors.Join(c.in.Close(), c.cmd.Process.Kill())
	_ = c.cmd.Wait() // the error is that it was killed
	return err
}

type sshAddr string

func (sshAddr) Network() string  { return "ssh" }
func (a sshAddr) String() string { return string(a) }

// LocalAddr implements net.Conn.
func (c *sshConn) LocalAddr() net.Addr { return sshAddr("") }

// RemoteAddr implements net.Conn.
func (c *sshConn) RemoteAddr() net.Addr { return sshAddr(c.to) }

// SetDeadline implements net.Conn. The client ends requests by closing the connection.
func (c *sshConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (c *sshConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (c *sshConn) SetWriteDeadline(time.Time) error { return nil }
