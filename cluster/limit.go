package cluster

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"shoal/internal/link"
)

// Limits for connections without a certificate: their number in total and per
// address, the bytes they may send during the handshake, and their lifetime.
const (
	maxUnauth        = 512
	maxUnauthPerAddr = 32 // several nodes may share an address behind NAT

	// handshakeTime is how long a handshake in a LAN may wait for the peer. How long the peer
	// waits for its turn does not count.
	handshakeTime = 5 * time.Second
	// handshakeLosses is how often in a row a packet of a handshake may be lost on a slow link.
	handshakeLosses = 4

	// handshakeBytes is far more than a handshake needs: our certificate chains
	// have about 1.5 KB.
	handshakeBytes = 64 << 10

	// unauthLifetime is how long a connection without a certificate may live.
	// Joining a cluster, its purpose, takes a second.
	unauthLifetime = time.Minute
)

// handshakeTimeout returns how long a handshake may wait for a peer with the given round trip. The
// extra time has an upper limit, because an unauthenticated peer can pretend to be far away.
func handshakeTimeout(roundTrip time.Duration) time.Duration {
	l := link.Link{RoundTrip: min(roundTrip, link.Unknown().RoundTrip)}
	return handshakeTime + l.Stall(handshakeLosses)
}

// reset closes a connection with a TCP reset and drops unsent data.
func reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

var errHandshakeTooLarge = errors.New("too much was sent before the handshake was done")

// limitedConn is the connection below TLS. It has the limits and the close hook
// because net/http needs an unwrapped *tls.Conn.
type limitedConn struct {
	net.Conn
	budget  atomic.Int64 // bytes that may still be read, until trust is called
	trusted atomic.Bool
	expiry  atomic.Pointer[time.Timer]
	onClose func()
	turn    *turn // of its handshake
}

func (c *limitedConn) Read(b []byte) (int, error) {
	if c.trusted.Load() {
		return c.Conn.Read(b)
	}
	n, err := c.turn.read(c.Conn, b)
	if c.budget.Add(-int64(n)) < 0 {
		return 0, errHandshakeTooLarge
	}
	return n, err
}

// NetConn returns the TCP connection.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

// trust lifts the byte limit after the handshake.
func (c *limitedConn) trust() { c.trusted.Store(true) }

// expire closes the connection after the given time.
func (c *limitedConn) expire(after time.Duration) {
	c.expiry.Store(time.AfterFunc(after, func() { _ = c.Conn.Close() }))
}

func (c *limitedConn) Close() error {
	if t := c.expiry.Load(); t != nil {
		t.Stop()
	}
	c.onClose()
	return c.Conn.Close()
}
