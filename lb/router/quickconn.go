package router

import (
	"io"
	"net"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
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
	t := newTransfer(p)
	waitErr := c.raw.Read(t.read)
	n, err = t.finish()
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
func (c quickConn) Write(p []byte) (int, error) { return c.send(p, 0) }

// send writes with the flags of send(2).
func (c quickConn) send(p []byte, flags uintptr) (n int, err error) {
	t := newTransfer(p)
	t.sendFlags = flags
	waitErr := c.raw.Write(t.write)
	n, err = t.finish()
	switch {
	case waitErr != nil:
		return n, waitErr
	case err != nil:
		return n, &net.OpError{Op: "write", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return n, nil
}

// transfer is one read or write. Transfers are reused, because a new callback for syscall.RawConn and its results
// would cost three allocations each time.
type transfer struct {
	data        []byte
	sendFlags   uintptr
	n           int
	err         error
	read, write func(fd uintptr) (done bool)
}

var transfers = sync.Pool{New: func() any {
	t := new(transfer)
	t.read, t.write = t.tryRead, t.tryWrite
	return t
}}

func newTransfer(data []byte) *transfer {
	t := transfers.Get().(*transfer)
	t.data = data
	return t
}

// finish returns the result. The transfer must not be used afterwards.
func (t *transfer) finish() (n int, err error) {
	n, err = t.n, t.err
	t.data, t.n, t.err = nil, 0, nil
	transfers.Put(t)
	return n, err
}

func (t *transfer) tryRead(fd uintptr) (done bool) {
	t.n, t.err = call(unix.SYS_RECVFROM, fd, t.data, 0)
	return t.err != syscall.EAGAIN
}

func (t *transfer) tryWrite(fd uintptr) (done bool) {
	for t.n < len(t.data) {
		var some int
		some, t.err = call(unix.SYS_SENDTO, fd, t.data[t.n:], t.sendFlags)
		if t.err != nil {
			return t.err != syscall.EAGAIN
		}
		t.n += some
	}
	return true
}

// call makes a raw recvfrom or sendto system call and retries on EINTR. Unlike read and write, these calls skip the
// kernel's checks for files. p must not be empty.
func call(number, fd uintptr, p []byte, flags uintptr) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)), flags, 0, 0)
		switch errno {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}

// shutdownWrite sends the pending data and the FIN with a raw system call.
func shutdownWrite(fd uintptr) {
	_, _, _ = syscall.RawSyscall(unix.SYS_SHUTDOWN, fd, unix.SHUT_WR, 0)
}
