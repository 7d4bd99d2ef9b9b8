package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/lb"
)

const (
	// descriptorPause is the delay before a retry after the process has run out of file descriptors.
	descriptorPause = 50 * time.Millisecond
	// warnInterval is the minimum time between two warnings that connections cannot be accepted.
	warnInterval = time.Minute
)

// tcpPort is one listening TCP port of the userspace proxy.
type tcpPort struct {
	backends
	plane    *Plane
	traffic  *traffic
	life     context.Context // the context of the port's connections, which outlive the port
	listener *net.TCPListener
	closed   chan struct{}
}

func (p *Plane) openTCP(k key, port lb.Port, from netip.Addr, count *traffic) (server, error) {
	// Accepted connections inherit the socket options of the listener, which saves five system calls per connection.
	l, err := (&net.ListenConfig{KeepAlive: -1, Control: enableKeepAlive}).Listen(p.life, k.network(), k.listen())
	if err != nil {
		return nil, err
	}
	s := &tcpPort{plane: p, traffic: count, life: p.life, listener: l.(*net.TCPListener), closed: make(chan struct{})}
	s.set(port, from)
	p.work.Go(s.accept)
	return s, nil
}

// enableKeepAlive enables TCP keepalives, so that the kernel closes a connection whose peer has been
// unreachable for two and a half minutes. The kernel sends nine probes, one every keepAlive seconds.
func enableKeepAlive(_, _ string, c syscall.RawConn) error {
	const keepAlive = 15
	return control(c, func(fd int) error {
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, keepAlive),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, keepAlive),
		)
	})
}

// control calls set with the connection's file descriptor.
func control(c syscall.RawConn, set func(fd int) error) error {
	var failed error
	err := c.Control(func(fd uintptr) { failed = set(int(fd)) })
	return errors.Join(err, failed)
}

// close stops accepting clients. Clients that are already connected to a task stay connected, and all other
// clients are refused.
func (s *tcpPort) close() {
	close(s.closed)
	_ = s.listener.Close()
	s.set(lb.Port{}, netip.Addr{})
}

func (s *tcpPort) accept() {
	for {
		client, spare, err := s.acceptOne()
		switch {
		case err == nil:
			s.plane.work.Go(func() { s.handle(client, spare) })
			continue
		case errors.Is(err, net.ErrClosed):
			return
		}
		s.plane.acceptWarning.Do(func() {
			s.plane.log.Warn("cannot accept connections on a published port; clients are waiting", zap.Stringer("address", s.listener.Addr()), zap.Error(err))
		})
		select {
		case <-s.closed:
		case <-time.After(descriptorPause):
		}
	}
}

// acceptOne accepts a client only if a spare file descriptor is available for the connection to its task.
// Otherwise clients could use up all file descriptors, and no client would be served.
func (s *tcpPort) acceptOne() (client *net.TCPConn, spare int, err error) {
	if spare, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		return nil, -1, err
	}
	if client, err = s.listener.AcceptTCP(); err != nil {
		return nil, -1, errors.Join(err, unix.Close(spare))
	}
	return client, spare, nil
}

// handle serves one client's connection.
func (s *tcpPort) handle(client *net.TCPConn, spare int) {
	defer closeWith(s.life, client)()
	_ = unix.Close(spare)
	task, err := s.connect(client)
	if err != nil {
		s.plane.log.Debug("refused a client connection to a published port", zap.Stringer("client", client.RemoteAddr()), zap.Error(err))
		s.traffic.refused.Add(1)
		reset(client)
		return
	}
	s.traffic.opened.Add(1)
	defer closeWith(s.life, task)()
	var (
		both sync.WaitGroup
		open atomic.Int32 // the number of directions of the connection that are still open
	)
	open.Store(2)
	both.Go(func() { s.plane.carry(task, client, &s.traffic.received, &open) })
	s.plane.carry(client, task, &s.traffic.sent, &open)
	both.Wait()
}

// closeWith closes a connection when ctx is canceled or when the returned function is called.
func closeWith(ctx context.Context, c *net.TCPConn) func() {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() {
		stop()
		_ = c.Close()
	}
}

// connect connects a client to a task. If the service uses the PROXY protocol, it also sends the client's
// address to the task.
func (s *tcpPort) connect(client *net.TCPConn) (*net.TCPConn, error) {
	from := client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	for {
		task, _, err := s.dial("tcp", from, func(r *round, task net.Conn) error {
			if !r.ProxyProtocol {
				return nil
			}
			_, err := proxyproto.HeaderProxyFromAddrs(2, client.RemoteAddr(), client.LocalAddr()).WriteTo(task)
			return err
		})
		if err == nil {
			return task.(*net.TCPConn), nil
		}
		if errors.Is(err, errAsleep) && s.plane.awaken(&s.backends, from, s.life.Done()) {
			continue
		}
		if !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.ENFILE) {
			return nil, err
		}
		select {
		case <-s.life.Done():
			return nil, err
		case <-time.After(descriptorPause): // Another connection has taken the spare file descriptor, so wait and retry.
		}
	}
}

// carry copies one direction of a connection, and propagates how it ends. An EOF is passed on as a half-close
// that leaves the other direction open, and a reset is passed on as a reset. The copied bytes are added to
// carried.
func (p *Plane) carry(to, from *net.TCPConn, carried *atomic.Uint64, open *atomic.Int32) {
	if err := p.copy(to, from, carried); err != nil {
		reset(to)
		reset(from)
		return
	}
	if open.Add(-1) > 0 { // If this was the last open direction, the caller closes both connections instead.
		_ = to.CloseWrite()
	}
}

// spliceTime limits how long a connection holds the pipe that splicing needs, so that an idle connection does
// not hold a pipe.
const spliceTime = time.Second

// copy copies data until the end of the stream. If a read fills the buffer, more data is likely to follow,
// and io.Copy then lets the kernel move it by splicing. Splicing stops at a TCP urgent byte just as it does
// at EOF, so only a plain read can distinguish the two.
func (p *Plane) copy(to, from *net.TCPConn, carried *atomic.Uint64) error {
	raw, err := from.SyscallConn()
	for n := 1; err == nil && n > 0; {
		err = p.receive(raw, func(b []byte) error {
			n = len(b)
			written, err := to.Write(b)
			carried.Add(uint64(written))
			return err
		})
		if err == nil && n == bufferSize {
			err = splice(to, from, carried)
		}
	}
	return err
}

func splice(to, from *net.TCPConn, carried *atomic.Uint64) error {
	if err := from.SetReadDeadline(time.Now().Add(spliceTime)); err != nil {
		return err
	}
	n, err := io.Copy(to, from)
	carried.Add(uint64(n))
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return from.SetReadDeadline(time.Time{})
}

// receive waits for data and passes it to handle. A connection holds no buffer while it waits, because there
// may be thousands of idle connections. Empty data means the end of the stream.
func (p *Plane) receive(from syscall.RawConn, handle func([]byte) error) error {
	var (
		buf    *[bufferSize]byte
		n      int
		failed error
	)
	err := from.Read(func(fd uintptr) (done bool) {
		buf = p.buffers.Get().(*[bufferSize]byte)
		for n, failed = unix.Read(int(fd), buf[:]); errors.Is(failed, unix.EINTR); {
			n, failed = unix.Read(int(fd), buf[:])
		}
		if errors.Is(failed, unix.EAGAIN) {
			p.buffers.Put(buf)
			buf = nil
			return false
		}
		return true
	})
	if buf != nil {
		defer p.buffers.Put(buf)
	}
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	return handle(buf[:n])
}

// reset closes a connection with a TCP reset, so that its peer does not mistake the close for a normal end of
// the stream.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}
