package cluster

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// These are the limits for connections that have not presented a certificate: the number of connections in
// total and per IP address, the bytes that they may send during the TLS handshake, and their lifetime.
const (
	maxUnauth        = 512
	maxUnauthPerAddr = 32 // Several nodes may share one IP address behind NAT.

	// handshakeTime is how long a TLS handshake on a LAN may wait for the peer. The time that the handshake
	// spends queued on this node does not count.
	handshakeTime = 5 * time.Second
	// handshakeLosses is the number of consecutive packet losses that a TLS handshake tolerates on a slow link.
	handshakeLosses = 4

	// handshakeBytes is the size limit for a TLS handshake. It is far more than a handshake needs, because
	// shoal's certificate chains are about 1.5 KB.
	handshakeBytes = 64 << 10

	// unauthLifetime is how long a connection without a certificate may stay open. Such connections are used
	// to join a cluster, which takes about a second.
	unauthLifetime = time.Minute
)

// handshakeTimeout returns how long a TLS handshake may wait for a peer with the given round-trip time. The
// extra time has an upper limit, because an unauthenticated peer can pretend to be far away.
func handshakeTimeout(roundTrip time.Duration) time.Duration {
	l := link.Link{RoundTrip: min(roundTrip, link.Unknown().RoundTrip)}
	return handshakeTime + l.Stall(handshakeLosses)
}

var errHandshakeTooLarge = errors.New("the peer sent too much data before completing the TLS handshake")

// limitedConn is the connection underneath TLS. It has the limits and the close hook.
type limitedConn struct {
	net.Conn
	// budget is the number of bytes that may still be read. The limit applies until the trust method is called.
	budget  atomic.Int64
	trusted atomic.Bool
	expiry  atomic.Pointer[time.Timer]
	onClose func()
	turn    *handshakeTurn // turn is this connection's place in the queue of TLS handshakes.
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
