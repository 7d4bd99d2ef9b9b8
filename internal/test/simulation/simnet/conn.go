package simnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// bufferSize is how many bytes one end of a connection can write before the other end must read.
const bufferSize = 512 << 10

// conn is one end of a TCP connection. This file has the calls of the process, and tcp.go has the kernel's part.
type conn struct {
	descriptor
	sender
	peer          *conn
	local, remote *net.TCPAddr

	received     bytes.Buffer
	receivedFIN  bool
	writing      bool // writing is true while a Write is blocked, so that concurrent writes do not interleave.
	resetOnClose bool
	// pendingError is why the connection failed. As in Linux, only the first call after the failure returns it.
	pendingError error
}

func newConn(p *Process, path *link, local, remote netip.AddrPort) *conn {
	c := &conn{local: net.TCPAddrFromAddrPort(local), remote: net.TCPAddrFromAddrPort(remote)}
	c.open(p, c)
	c.sender = sender{path: path, boot: p.host.boot, lastHeard: p.network.now()}
	p.network.schedule(event{at: c.lastHeard + keepAliveInterval, kind: keepAliveDue, conn: c})
	return c
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) opError(op string, err error) error {
	if errno, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

func (c *conn) takeError(op string) error {
	err := c.opError(op, c.pendingError)
	c.pendingError = nil
	return err
}

func (c *conn) Read(b []byte) (int, error) {
	c.process.enter()
	defer c.process.leave()
	for {
		switch err := c.check(c.readDeadline); {
		case err != nil:
			return 0, c.opError("read", err)
		case c.received.Len() > 0 || len(b) == 0:
			if c.peer.writing {
				c.peer.changed.Broadcast()
			}
			return c.received.Read(b)
		case c.pendingError != nil && !c.receivedFIN:
			return 0, c.takeError("read")
		case c.receivedFIN || c.aborted:
			return 0, io.EOF
		}
		c.wait(c.readDeadline)
	}
}

func (c *conn) Write(b []byte) (n int, err error) {
	c.process.enter()
	defer c.process.leave()
	blocked := false
	defer func() {
		if blocked {
			c.writing = false
			c.changed.Broadcast()
		}
	}()
	for {
		switch err := c.check(c.writeDeadline); {
		case err != nil:
			return n, c.opError("write", err)
		case c.pendingError != nil:
			return n, c.takeError("write")
		case c.aborted || c.sentFIN:
			return n, c.opError("write", syscall.EPIPE)
		}
		if blocked || !c.writing {
			part := min(len(b)-n, bufferSize-c.unsent.Len()-c.peer.received.Len())
			if part > 0 {
				c.send(b[n : n+part])
				n += part
			}
			if n == len(b) {
				return n, nil
			}
			blocked, c.writing = true, true
		}
		c.wait(c.writeDeadline)
	}
}

// CloseWrite is like the method of *net.TCPConn.
func (c *conn) CloseWrite() error {
	c.process.enter()
	defer c.process.leave()
	switch {
	case c.closed:
		return c.opError("close", net.ErrClosed)
	case c.aborted:
		return c.opError("close", syscall.ENOTCONN)
	}
	c.sendFIN()
	c.changed.Broadcast()
	return nil
}

// SetLinger is like the method of *net.TCPConn: with 0 seconds, Close resets the connection.
func (c *conn) SetLinger(seconds int) error {
	c.process.enter()
	defer c.process.leave()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	c.resetOnClose = seconds == 0
	return nil
}

// Close lets the kernel send the remaining data. As in Linux, it resets a connection that has unread data.
func (c *conn) Close() error {
	c.process.enter()
	defer c.process.leave()
	switch {
	case c.closed:
		return c.opError("close", net.ErrClosed)
	case c.resetOnClose || c.received.Len() > 0:
		c.destroy()
	default:
		c.release(c)
		c.sendFIN()
	}
	return nil
}

func (c *conn) destroy() {
	c.release(c)
	if !c.isForgotten() {
		c.sendReset()
	}
	c.aborted = true
}
