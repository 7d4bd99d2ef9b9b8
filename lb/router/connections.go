package router

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// connections limits the number of client connections, so that file descriptors are always left for
// connections to tasks. At the limit, the connection that has been idle longest is closed. If no connection
// is idle, new clients wait in the kernel's accept queue.
type connections struct {
	most int

	mu    sync.Mutex
	place sync.Cond
	open  int
	idle  conn // The head of a circular list. idle.next has been idle longest.
}

// conn is a client connection.
type conn struct {
	quickConn
	of         *connections
	once       sync.Once
	prev, next *conn    // Links in the list of idle connections.
	passed     bool     // http.Server has taken over the connection.
	read       []byte   // The bytes that were read before http.Server took over.
	preface    *preface // nil unless the connection comes from a trusted proxy.
	// mayBeUploading is set from the start of a request with a body until the connection is idle again.
	mayBeUploading atomic.Bool

	pushMode atomic.Int32
	batch    batch
}

func newConnections(most int) *connections {
	c := &connections{most: most}
	c.place.L = &c.mu
	c.idle.prev, c.idle.next = &c.idle, &c.idle
	return c
}

// maxConnections returns the limit for client connections. Each client may also need a connection to a task.
func maxConnections() int {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 400
	}
	return int(max(16, min(l.Cur, 1<<20)/5*2))
}

// limited is a listener whose connections count toward the connection limit.
type limited struct {
	net.Listener
	of    *connections
	front *proxies
}

// Accept implements net.Listener.
func (l limited) Accept() (net.Conn, error) {
	l.of.enter()
	c, err := l.Listener.Accept()
	if err != nil {
		l.of.leave()
		return nil, err
	}
	quick, err := newQuickConn(c.(*net.TCPConn))
	if err != nil {
		_ = c.Close()
		l.of.leave()
		return nil, err
	}
	one := &conn{quickConn: quick, of: l.of}
	if at, ok := c.RemoteAddr().(*net.TCPAddr); ok && l.front.trust(at.AddrPort().Addr().Unmap().WithZone("")) {
		one.preface = new(preface)
	}
	l.of.mu.Lock()
	l.of.markIdle(one) // A new connection is idle until the client sends something.
	l.of.mu.Unlock()
	return one, nil
}

// enter waits until the connection limit allows another client.
func (c *connections) enter() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.open >= c.most {
		if oldest := c.idle.next; oldest != &c.idle {
			oldest.markActive()
			c.mu.Unlock()
			_ = oldest.Close()
			c.mu.Lock()
			continue
		}
		c.place.Wait()
	}
	c.open++
}

func (c *connections) leave() {
	c.mu.Lock()
	c.open--
	c.mu.Unlock()
	c.place.Signal()
}

// any reports whether any client connection is open or a listener is waiting for one.
func (c *connections) any() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open > 0
}

// markIdle moves a connection to the end of the list of idle connections. The caller must hold mu.
func (c *connections) markIdle(one *conn) {
	one.markActive()
	one.prev, one.next = c.idle.prev, &c.idle
	one.prev.next, one.next.prev = one, one
}

// markActive removes a connection from the list of idle connections. The caller must hold the list's mutex.
func (c *conn) markActive() {
	if c.next != nil {
		c.prev.next, c.next.prev = c.next, c.prev
		c.prev, c.next = nil, nil
	}
}

// Close implements net.Conn.
func (c *conn) Close() (err error) {
	c.once.Do(func() {
		c.of.mu.Lock()
		c.markActive()
		c.of.mu.Unlock()
		switch {
		case c.mayBeUploading.Load():
			go c.releaseAfter(c.discardUpload)
		case c.batch.data.Load() != nil:
			go c.releaseAfter(c.pushLast)
		default:
			err = c.release()
		}
	})
	return err
}

func (c *conn) releaseAfter(wait func()) {
	wait()
	_ = c.release()
}

func (c *conn) release() error {
	defer c.of.leave()
	if c.pushMode.Load() != pushAtOnce {
		// If the client's data is unread, closing alone would drop the pending packet and send a reset.
		_ = c.raw.Control(shutdownWrite)
	}
	return c.TCPConn.Close()
}

// endIdle closes the idle connections that are not served by http.Server.
func (c *connections) endIdle() {
	c.mu.Lock()
	var idle []*conn
	for one := c.idle.next; one != &c.idle; one = one.next {
		if !one.passed {
			idle = append(idle, one)
		}
	}
	c.mu.Unlock()
	for _, one := range idle {
		_ = one.Close()
	}
}

// pass records that http.Server has taken over a connection.
func (c *connections) pass(of net.Conn) {
	if one := connBelow(of); one != nil {
		c.mu.Lock()
		one.passed = true
		c.mu.Unlock()
	}
}

// connBelow returns the client connection underneath TLS, or nil if the connection does not count toward the limit.
func connBelow(of net.Conn) *conn {
	if t, ok := of.(interface{ NetConn() net.Conn }); ok {
		of = t.NetConn()
	}
	one, _ := of.(*conn)
	return one
}

// state is the callback for http.Server.ConnState.
func (c *connections) state(of net.Conn, s http.ConnState) {
	one := connBelow(of)
	if one == nil || s == http.StateNew || s == http.StateClosed {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != http.StateIdle {
		one.markActive()
		return
	}
	one.mayBeUploading.Store(false)
	c.markIdle(one)
	c.place.Signal()
}
