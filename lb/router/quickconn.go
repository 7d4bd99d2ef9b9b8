package router

import (
	"io"
	"net"
	"syscall"
	"unsafe"
)

// quickConn is a TCP connection that makes raw system calls without notifying the Go scheduler. The
// notification is meant for system calls that may block, which calls on a non-blocking socket never do. For
// each notified call, the scheduler wakes a monitor thread and may move other work to another thread. That
// costs more than a tenth of the CPU time of a small request.
type quickConn struct {
	*net.TCPConn
	raw syscall.RawConn
}

func newQuickConn(c *net.TCPConn) (quickConn, error) {
	raw, err := c.SyscallConn()
	return quickConn{c, raw}, err
}

// Read implements net.Conn.
func (c quickConn) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	waitErr := c.raw.Read(func(fd uintptr) (done bool) {
		n, err = call(syscall.SYS_READ, fd, p)
		return err != syscall.EAGAIN
	})
	switch {
	case waitErr != nil:
		return 0, waitErr
	case err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write implements net.Conn.
func (c quickConn) Write(p []byte) (n int, err error) {
	waitErr := c.raw.Write(func(fd uintptr) (done bool) {
		for n < len(p) {
			var some int
			if some, err = call(syscall.SYS_WRITE, fd, p[n:]); err != nil {
				return err != syscall.EAGAIN
			}
			n += some
		}
		return true
	})
	switch {
	case waitErr != nil:
		return n, waitErr
	case err != nil:
		return n, &net.OpError{Op: "write", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return n, nil
}

// call makes a raw read or write system call and retries on EINTR. p must not be empty.
func call(number, fd uintptr, p []byte) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
		switch errno {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}
