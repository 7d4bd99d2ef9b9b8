package router

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"time"
)

// This file is the fast path for HTTP/1.1. Most requests are small and arrive in a single read, so one
// goroutine can parse the request and write the response. http.Server needs a second goroutine to detect
// disconnects, which takes a quarter more CPU time. http.Server handles all other requests.

const (
	// requestSize is the maximum size of a request on the fast path, including its body.
	requestSize = 4 << 10
	// watchAfter is how long a request runs before the fast path starts to watch for the client disconnecting.
	watchAfter = 50 * time.Millisecond
)

// clientConn is a client's HTTP/1.1 connection that is served by the fast path instead of http.Server.
type clientConn struct {
	*frontend
	conn net.Conn
	base *http.Request // It has the fields that all requests of the connection share.
	ctx  *connContext  // The context of requests, canceled when the client disconnects.

	read   []byte
	have   int  // The number of valid bytes in read.
	posted bool // the last request was a POST
	// deadline is the read deadline that setReadTimeout has set, or zero if it has changed since then.
	deadline time.Time

	watch    *time.Timer
	watching chan struct{} // Receives a value when the disconnect watcher has removed the read deadline.
	watched  chan int      // Receives the number of bytes that the disconnect watcher added to read.
}

// scratch holds the buffers that a clientConn needs only during a request.
type scratch struct {
	parser requestParser
	reply
}

func newScratch() *scratch {
	return &scratch{
		reply: reply{out: bufio.NewWriterSize(nil, 4<<10), header: http.Header{}, small: make([]byte, 0, smallReply)},
	}
}

func newClientConn(f *frontend, to net.Conn, secure *tls.ConnectionState) *clientConn {
	from := to.RemoteAddr().String()
	c := &clientConn{frontend: f, conn: to, read: make([]byte, requestSize), watching: make(chan struct{}, 1), watched: make(chan int, 1)}
	ctx := context.WithValue(context.Background(), http.ServerContextKey, f.server) // httputil.ReverseProxy expects this value.
	c.ctx = newConnContext(ctx, newClient(from, secure != nil, portOf(to.LocalAddr())))
	c.base = (&http.Request{RemoteAddr: from, TLS: secure}).WithContext(c.ctx)
	c.watch = time.AfterFunc(time.Hour, c.watchDisconnect)
	c.watch.Stop()
	return c
}

// run serves requests until the connection closes. It returns true if http.Server must take over the
// connection, starting with the request in the read buffer.
func (c *clientConn) run() (pass bool) {
	defer c.ctx.cancel()
	for wait := c.server.ReadHeaderTimeout; ; wait = c.server.IdleTimeout {
		for c.drop(0); c.have == 0; c.drop(0) {
			c.setReadTimeout(wait)
			n, err := c.conn.Read(c.read)
			if n == 0 && err != nil {
				return false
			}
			c.have = n
		}
		if more, err := c.next(); err != nil || !more {
			return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
		}
		c.conns.state(c.conn, http.StateIdle)
		if c.ending.Load() {
			return false
		}
	}
}

// setReadTimeout makes reads fail after a timeout, or up to a thousandth of it later. So a busy connection need not move
// its timer for each request.
func (c *clientConn) setReadTimeout(timeout time.Duration) {
	longest := timeout + timeout/1000
	if left := time.Until(c.deadline); left < timeout || left > longest {
		c.deadline = time.Now().Add(longest)
		_ = c.conn.SetReadDeadline(c.deadline)
	}
}

// next serves the next request. It returns false if the connection must be closed, and an error if there was
// no request that the fast path can serve.
func (c *clientConn) next() (more bool, err error) {
	t := c.scratch.Get().(*scratch)
	defer c.scratch.Put(t)
	r, size, err := c.request(t)
	if err != nil {
		return false, err
	}
	select {
	case <-c.passOn:
		return false, errUnusual
	default:
	}
	more = c.answer(t, r)
	c.posted = r.Method == http.MethodPost
	c.drop(size)
	return more, nil
}

// drop removes a request from the read buffer. It also skips the line break that old clients send after the
// body of a POST (RFC 9112, 2.2).
func (c *clientConn) drop(size int) {
	rest := c.read[size:c.have]
	if c.posted {
		rest = bytes.TrimLeft(rest, "\r\n")
	}
	c.have = copy(c.read, rest)
}

// request returns the next request and its size.
func (c *clientConn) request(t *scratch) (r *http.Request, size int, err error) {
	for first := true; ; first = false {
		r, size, err := t.parser.parse(c.read[:c.have], c.base)
		if !errors.Is(err, errIncomplete) || c.have == len(c.read) {
			return r, size, err
		}
		if first {
			c.setReadTimeout(c.server.ReadHeaderTimeout)
		}
		n, err := c.conn.Read(c.read[c.have:])
		if n == 0 && err != nil {
			return nil, 0, err
		}
		c.have += n
	}
}

// answer calls the handler for a request. It returns false if the connection must be closed.
func (c *clientConn) answer(t *scratch, r *http.Request) (more bool) {
	t.reply.begin(c.conn, r.Close)
	c.conns.state(c.conn, http.StateActive)
	c.watch.Reset(watchAfter)
	defer func() {
		if recover() != nil { // After http.ErrAbortHandler, close the connection so that the client notices the incomplete response.
			_ = t.out.Flush()
			more = false
		}
		if !c.watch.Stop() {
			<-c.watching
			_ = c.conn.SetReadDeadline(time.Unix(1, 0))
			c.deadline = time.Time{}
			c.have += <-c.watched
		}
	}()
	c.server.Handler.ServeHTTP(&t.reply, r)
	if r.Close {
		setPushMode(c.conn, pushAtClose)
	}
	return t.reply.end(c.ending.Load()) && c.ctx.Err() == nil
}

// watchDisconnect reads from the connection while a request is running, and cancels the request if the client has disconnected.
func (c *clientConn) watchDisconnect() {
	_ = c.conn.SetReadDeadline(time.Time{}) // Most requests end earlier, and need not change the deadline's timer.
	c.watching <- struct{}{}
	n, err := c.conn.Read(c.read[c.have:])
	if n == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.ctx.cancel()
	}
	c.watched <- n
}
