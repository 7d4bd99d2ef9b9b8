package router

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// acceptPause is how long to wait after Accept fails.
	acceptPause = 50 * time.Millisecond
	// maxWaiting limits the idle goroutines that are kept for new connections. Reusing them helps because a
	// new goroutine must first grow its stack, which takes a tenth of the time for a connection with one
	// request.
	maxWaiting = 64
)

// frontend accepts client connections. Each connection starts on the fast path (clientConn). http.Server
// takes over at the first request that the fast path does not support.
type frontend struct {
	server  *http.Server
	conns   *connections
	front   *proxies
	api     *apiTunnel
	passOn  <-chan struct{} // Closed when http.Server must serve all further requests.
	passed  *passedConns
	clients chan accepted // Hands new connections to idle goroutines.
	waiting atomic.Int64  // The number of idle goroutines.
	serving atomic.Int64  // The number of open connections on the fast path.
	ending  atomic.Bool
	scratch sync.Pool // A pool of *scratch.
}

func newFrontend(h http.Handler, passOn <-chan struct{}, conns *connections) *frontend {
	f := &frontend{server: newServer(h, conns.state), conns: conns, front: new(proxies), passOn: passOn, passed: newPassedConns(), clients: make(chan accepted)}
	f.scratch.New = func() any { return newScratch() }
	return f
}

// accepted is a new connection. secure is nil without TLS.
type accepted struct {
	conn   net.Conn
	secure *tls.Config
}

// run serves the connections that are handed to http.Server, until the server is closed.
func (f *frontend) run() { _ = f.server.Serve(f.passed) }

// accept serves the clients of a listener until it is closed. secure is nil without TLS. The TLS
// configuration must not be copied, or rotated session ticket keys would have no effect.
func (f *frontend) accept(l net.Listener, secure *tls.Config) {
	l = limited{l, f.conns, f.front}
	for {
		c, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptPause)
		default:
			f.serving.Add(1)
			select {
			case f.clients <- accepted{c, secure}:
			default:
				go f.work(accepted{c, secure})
			}
		}
	}
}

// work serves client connections one after another in the same goroutine.
func (f *frontend) work(a accepted) {
	for {
		f.serve(a.conn, a.secure)
		f.serving.Add(-1)
		if f.waiting.Add(1) > maxWaiting {
			f.waiting.Add(-1)
			return
		}
		select {
		case a = <-f.clients:
			f.waiting.Add(-1)
		case <-f.passed.closed:
			return
		}
	}
}

func (f *frontend) serve(c net.Conn, secure *tls.Config) {
	defer func() {
		if recover() != nil { // Like http.Server, recover so that a panic affects only this client.
			_ = c.Close()
		}
	}()
	var state *tls.ConnectionState
	if secure != nil {
		if f.api.serves(connBelow(c)) {
			return
		}
		t := tls.Server(c, secure)
		c = t
		// This fails only on a closed connection, and then the handshake fails too.
		_ = t.SetDeadline(time.Now().Add(f.server.ReadHeaderTimeout))
		err := t.HandshakeContext(context.Background())
		_ = t.SetDeadline(time.Time{})
		now := t.ConnectionState()
		if now.NegotiatedProtocol == "h2" {
			setPushMode(c, pushAfterYield)
		}
		if err != nil || now.NegotiatedProtocol != "" && now.NegotiatedProtocol != "http/1.1" || behindProxy(c) {
			f.pass(c, nil) // After a failed handshake, http.Server gets the same error and explains it to clients that sent plain HTTP.
			return
		}
		state = &now
	} else if behindProxy(c) {
		f.pass(c, nil)
		return
	}
	one := newClientConn(f, c, state)
	if one.run() {
		f.pass(c, one.read[:one.have])
		return
	}
	_ = c.Close()
}

// pass hands a connection over to http.Server. read holds the bytes that were already read from the connection.
func (f *frontend) pass(c net.Conn, read []byte) {
	f.conns.pass(c)
	switch t := c.(type) {
	case *conn:
		t.read = read
	case *tls.Conn:
		if len(read) > 0 {
			c = &readTLS{t, read}
		}
	}
	select {
	case f.passed.queue <- c:
	case <-f.passed.closed:
		_ = c.Close()
	}
}

// shutdown closes idle connections, and waits until the active connections have finished.
func (f *frontend) shutdown(ctx context.Context) {
	f.ending.Store(true) // Set this first, because a clientConn checks it when it becomes idle.
	f.conns.endIdle()
	_ = f.server.Shutdown(ctx) // If ctx is canceled, the wait below stops too.
	notify.Until(ctx, 5*time.Millisecond, func() bool { return f.serving.Load() == 0 })
}

// passedConns is the listener through which http.Server receives connections from the fast path.
type passedConns struct {
	queue  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPassedConns() *passedConns {
	return &passedConns{queue: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (o *passedConns) Accept() (net.Conn, error) {
	select {
	case c := <-o.queue:
		return c, nil
	case <-o.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (o *passedConns) Close() error {
	o.once.Do(func() { close(o.closed) })
	return nil
}

// Addr implements net.Listener.
func (o *passedConns) Addr() net.Addr { return &net.TCPAddr{} }

// readTLS is a TLS connection that first replays the bytes that were already read from it.
type readTLS struct {
	*tls.Conn
	read []byte
}

// Read implements net.Conn.
func (c *readTLS) Read(p []byte) (int, error) {
	if len(c.read) == 0 {
		return c.Conn.Read(p)
	}
	return replayBuffered(&c.read, p), nil
}

// replayBuffered copies previously read bytes to p, and removes them from the buffer.
func replayBuffered(read *[]byte, p []byte) int {
	n := copy(p, *read)
	if *read = (*read)[n:]; len(*read) == 0 {
		*read = nil
	}
	return n
}
