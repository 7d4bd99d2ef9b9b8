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

	"shoal/lb"
)

const (
	// descriptorPause is the pause before a retry when file descriptors have run out.
	descriptorPause = 50 * time.Millisecond
	// warnInterval is the least time between two warnings that clients wait.
	warnInterval = time.Minute
)

// tcpPort is one open TCP port.
type tcpPort struct {
	backends
	plane    *Plane
	traffic  *traffic
	life     context.Context // of its connections, which outlive the port
	listener *net.TCPListener
	closed   chan struct{}
}

func (p *Plane) openTCP(k key, port lb.Port, from netip.Addr, count *traffic) (server, error) {
	// Accepted connections inherit the options of the listener, which saves five system
	// calls for each.
	l, err := (&net.ListenConfig{KeepAlive: -1, Control: noticeSilence}).Listen(p.life, k.network(), k.listen())
	if err != nil {
		return nil, err
	}
	s := &tcpPort{plane: p, traffic: count, life: p.life, listener: l.(*net.TCPListener), closed: make(chan struct{})}
	s.set(port, from)
	p.work.Go(s.accept)
	return s, nil
}

// noticeSilence has the kernel end a connection whose peer has been gone for two and a half
// minutes: it asks every keepAlive seconds, nine times.
func noticeSilence(_, _ string, c syscall.RawConn) error {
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

// close accepts no more clients. Those that have a task keep it; the others are refused.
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
			s.plane.log.Warn("cannot accept connections; clients wait", zap.Stringer("address", s.listener.Addr()), zap.Error(err))
		})
		select {
		case <-s.closed:
		case <-time.After(descriptorPause):
		}
	}
}

// acceptOne accepts a client only if there is a spare descriptor for its task. Otherwise
// clients could use up all descriptors, and none would be served.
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
		s.plane.log.Debug("refused a client", zap.Stringer("client", client.RemoteAddr()), zap.Error(err))
		s.traffic.refused.Add(1)
		reset(client)
		return
	}
	s.traffic.opened.Add(1)
	defer closeWith(s.life, task)()
	var (
		both sync.WaitGroup
		open atomic.Int32 // directions
	)
	open.Store(2)
	both.Go(func() { s.plane.carry(task, client, &s.traffic.received, &open) })
	s.plane.carry(client, task, &s.traffic.sent, &open)
	both.Wait()
}

// closeWith closes a connection when ctx ends, or when the returned function is
// called.
func closeWith(ctx context.Context, c *net.TCPConn) func() {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() {
		stop()
		_ = c.Close()
	}
}

// connect connects a client to a task, and sends the task the client's address if its
// service requests that.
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
		case <-time.After(descriptorPause): // another connection took the spare one
		}
	}
}

// carry copies one direction of a connection, and passes on how it ends: an end of the
// stream as such, with the other direction still open, and a reset as a reset. It adds the
// bytes to carried.
func (p *Plane) carry(to, from *net.TCPConn, carried *atomic.Uint64, open *atomic.Int32) {
	if err := p.copy(to, from, carried); err != nil {
		reset(to)
		reset(from)
		return
	}
	if open.Add(-1) > 0 { // otherwise the caller closes both connections now
		_ = to.CloseWrite()
	}
}

// spliceTime bounds how long a connection keeps the pipe that splicing needs: one that
// waits for its client should have none.
const spliceTime = time.Second

// copy copies data until the end of the stream. If a read fills the buffer, more data is
// likely, and io.Copy lets the kernel move it by splicing. That stops at an urgent byte as
// it does at the end, so only a plain read can tell them apart.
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

// receive waits for data and handles it. A waiting connection has no buffer: there may be
// thousands. Empty data is the end of the stream.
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

// reset closes a connection so that its peer does not take it for a normal end.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}
