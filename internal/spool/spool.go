// Package spool lets one goroutine write to thousands of connections, of which any may be stuck.
// TLS cannot resume a write that was interrupted, so what the socket does not take has to be
// kept below it.
package spool

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

// limit bounds what waits in a connection, in bytes. Its owner writes far less between two
// flushes, but TLS answers a peer by itself, even one that does not read.
const limit = 256 << 10

var errFull = errors.New("the peer does not read")

// buffers are held only while data waits.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Conn is a connection like any other until Begin is called on it.
type Conn struct {
	net.Conn
	on atomic.Bool

	mu      sync.Mutex
	written *bytes.Buffer // since the last flush began; nil if nothing

	// Only flushes use these.
	sending *bytes.Buffer // nil if nothing
	socket  socket
}

// New wraps a connection.
func New(c net.Conn) *Conn { return &Conn{Conn: c} }

// Begin makes writes to a connection wait in memory until they are flushed. It returns the
// Conn below c, and c; or, if there is none, a new one above c twice.
func Begin(c net.Conn) (s *Conn, above net.Conn) {
	if s = below(c); s == nil {
		s = New(c)
		c = s
	}
	s.socket.open(s.Conn)
	s.on.Store(true)
	return s, c
}

func below(c net.Conn) *Conn {
	switch c := c.(type) {
	case *Conn:
		return c
	case interface{ NetConn() net.Conn }:
		return below(c.NetConn())
	}
	return nil
}

// NetConn returns the connection that was wrapped.
func (c *Conn) NetConn() net.Conn { return c.Conn }

func (c *Conn) Write(p []byte) (int, error) {
	if !c.on.Load() {
		return c.Conn.Write(p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.written == nil {
		c.written = buffers.Get().(*bytes.Buffer)
	}
	if c.written.Len()+len(p) > limit {
		return 0, errFull
	}
	return c.written.Write(p)
}

// TryFlush sends what the socket takes at once, and reports whether that was everything. If
// not, Flush sends the rest, or returns why it cannot. Flushes must not overlap.
func (c *Conn) TryFlush() bool {
	for c.next() {
		if c.sending.Next(c.socket.write(c.sending.Bytes())); c.sending.Len() > 0 {
			return false
		}
	}
	return true
}

// Flush waits until the socket has taken everything.
func (c *Conn) Flush() error {
	for c.next() {
		if _, err := c.sending.WriteTo(c.Conn); err != nil {
			return err
		}
	}
	return nil
}

// next reports whether there is something to send, which then is in c.sending.
func (c *Conn) next() bool {
	if c.sending != nil {
		if c.sending.Len() > 0 {
			return true
		}
		c.sending.Reset()
		buffers.Put(c.sending)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sending, c.written = c.written, nil
	return c.sending != nil
}
