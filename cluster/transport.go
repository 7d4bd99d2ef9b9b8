package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// Dial connects to a node for one protocol.
type Dial func(ctx context.Context, protocol string) (*tls.Conn, error)

// Transport sends HTTP/2 requests to one node. Its errors include the reason why the node refused the
// connection, which net/http would discard.
type Transport struct {
	http    http.Transport
	upgrade http.Transport           // upgrade sends the requests that switch a connection to another protocol; see Upgrade.
	last    atomic.Pointer[tls.Conn] // the latest connection

	// link returns what is known about the network path to the node, which determines the ping timeout; see Over.
	link      func() link.Link
	roundTrip func(net.Conn) time.Duration // roundTrip returns the round-trip time that the kernel measured. Tests replace it.
}

// NewTransport returns a Transport that opens connections with dial.
func NewTransport(dial Dial) *Transport {
	t := &Transport{link: func() link.Link { return link.Link{} }, roundTrip: roundTrip}
	t.http.ForceAttemptHTTP2 = true
	t.http.IdleConnTimeout = idleTimeout
	t.http.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: maxPingTimeout}
	t.http.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := t.open(dial(ctx, ProtocolHTTP))
		if err != nil {
			return nil, err
		}
		if w, ok := conn.NetConn().(*watched); ok {
			w.pingTimeout = func() time.Duration { return t.pingTimeout(w) }
		}
		return conn, nil
	}
	t.upgrade.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return t.open(dial(ctx, ProtocolUpgrade))
	}
	return t
}

// Over adapts the HTTP/2 ping timeout to a network link. It must be called before the first request, and
// returns t. The function current is called whenever a connection receives no data for a while, and must be
// fast.
func (t *Transport) Over(current func() link.Link) *Transport {
	t.link = current
	return t
}

// pingTimeout returns how long a ping may take on a connection. It combines two sources: the kernel knows the
// round-trip time from the first packet on, but only gossip knows about the WireGuard network and its relays.
func (t *Transport) pingTimeout(c net.Conn) time.Duration {
	l := link.Slower(t.link(), link.Link{RoundTrip: t.roundTrip(c)})
	return pingTimeout + l.Stall(pingLosses)
}

// pingLosses is how many consecutive losses of a ping the ping timeout allows for.
const pingLosses = 4

func (t *Transport) open(conn *tls.Conn, err error) (*tls.Conn, error) {
	if err != nil {
		return nil, err
	}
	if w, ok := conn.NetConn().(*watched); ok {
		w.handshake = w.received.Load()
	}
	t.last.Store(conn)
	return conn, nil
}

// Upgrade sends an HTTP request that asks to switch the connection to another protocol. If the node agrees,
// the response body is the connection, which the caller must close.
func (t *Transport) Upgrade(r *http.Request) (*http.Response, error) {
	resp, err := t.upgrade.RoundTrip(r)
	if err != nil {
		err = t.explain(r.Context(), err)
	}
	return resp, err
}

// These are the timeouts for a connection to another node: how long the connection may receive nothing before
// a ping is sent, how long the reply to the ping may take in a LAN, and how long an unused connection stays
// open.
const (
	pingAfter   = time.Second
	pingTimeout = 2 * time.Second
	idleTimeout = 2 * time.Minute
	// maxPingTimeout is the fixed ping timeout that net/http is given. The timeout that adapts to the network
	// link is implemented by the type watched.
	maxPingTimeout = 2 * time.Minute
)

// CloseIdleConnections closes unused connections.
func (t *Transport) CloseIdleConnections() {
	t.http.CloseIdleConnections()
	t.upgrade.CloseIdleConnections()
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.http.RoundTrip(r)
	if err != nil {
		err = t.explain(r.Context(), err)
	}
	return resp, err
}

// explain adds to an error the TLS alert with which the other node closed the connection. In TLS 1.3, a
// client learns only after its handshake whether the server accepts its certificate. The alert can still be
// read from the closed connection. A connection that has received any other data is not read, because HTTP/2
// may still be reading frames from it.
func (t *Transport) explain(ctx context.Context, err error) error {
	alert := err
	if conn := t.last.Load(); conn != nil && onlyAlert(conn) && ended(ctx, conn, strings.Contains(err.Error(), "http2: client conn")) {
		if _, dead := conn.Read(make([]byte, 1)); dead != nil {
			alert = errors.Join(err, dead)
		}
	}
	for text, words := range map[string]string{
		"tls: expired certificate": "this node's certificate has expired",
		"tls: unknown certificate authority": "this node's certificate belongs to another cluster, or was signed by a root CA " +
			"that the cluster has since rotated: leave and join again",
		"tls: bad certificate": "this node's certificate was refused",
	} {
		if strings.Contains(alert.Error(), text) {
			return fmt.Errorf("%s: %w: %w", words, err, errdefs.ErrUnauthenticated)
		}
	}
	return err
}

// alertRecord is the size in bytes of an encrypted TLS alert: the record header, level, description, content
// type and authentication tag. The first frame from an HTTP/2 server is longer than this.
const alertRecord = 5 + 2 + 1 + 16

// onlyAlert reports whether a connection has received nothing more than a TLS alert since its handshake.
func onlyAlert(c *tls.Conn) bool {
	w, ok := c.NetConn().(*watched)
	return ok && w.received.Load()-w.handshake <= alertRecord
}

// closeTime is how long net/http may take to close a connection that it has abandoned.
const closeTime = 100 * time.Millisecond

// ended reports whether net/http has closed a connection. If soon is true, net/http has abandoned the
// connection and is about to close it, so ended briefly waits for the close.
func ended(ctx context.Context, c *tls.Conn, soon bool) bool {
	if w, ok := c.NetConn().(*watched); ok && soon {
		ctx, cancel := context.WithTimeout(ctx, closeTime)
		defer cancel()
		select {
		case <-w.closed:
		case <-ctx.Done():
		}
	}
	return c.SetReadDeadline(time.Time{}) != nil
}
