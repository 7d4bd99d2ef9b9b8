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

	"shoal/internal/link"
)

// Dial connects to a node for one protocol.
type Dial func(ctx context.Context, protocol string) (*tls.Conn, error)

// Transport sends HTTP/2 requests to one node. Its errors say why the node refused
// the connection, which net/http drops.
type Transport struct {
	http    http.Transport
	upgrade http.Transport           // see Upgrade
	last    atomic.Pointer[tls.Conn] // the latest connection

	link      func() link.Link             // see Over
	roundTrip func(net.Conn) time.Duration // the kernel's measurement; tests replace it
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

// Over gives pings the time that they may need on a link. It must be called before the first
// request, and returns t. current is called whenever a connection is silent, and must be fast.
func (t *Transport) Over(current func() link.Link) *Transport {
	t.link = current
	return t
}

// pingTimeout returns how long a ping may take on a connection. The kernel knows the round trip
// from the first packet on, but only gossip knows about the WireGuard network and about relays.
func (t *Transport) pingTimeout(c net.Conn) time.Duration {
	l := link.Slower(t.link(), link.Link{RoundTrip: t.roundTrip(c)})
	return pingTimeout + l.Stall(pingLosses)
}

// pingLosses is how often in a row a ping may be lost.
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

// Upgrade sends a request that asks for another protocol on its connection. If the node
// agrees, the response's body is the connection, which the caller must close.
func (t *Transport) Upgrade(r *http.Request) (*http.Response, error) {
	resp, err := t.upgrade.RoundTrip(r)
	if err != nil {
		err = t.explain(r.Context(), err)
	}
	return resp, err
}

// Bounds for a connection to another node: the silence before a ping, the time to
// answer it in a LAN, and how long an unused connection stays open.
const (
	pingAfter   = time.Second
	pingTimeout = 2 * time.Second
	idleTimeout = 2 * time.Minute
	// maxPingTimeout is the timeout of net/http. The one that follows the link is in watched.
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

// explain adds the TLS alert with which the other node ended the connection. In TLS
// 1.3 a client learns only after its handshake whether the server accepts its
// certificate. The closed connection still returns the alert. One that has received
// anything else is left alone: HTTP/2 may still be reading its frames.
func (t *Transport) explain(ctx context.Context, err error) error {
	alert := err
	if conn := t.last.Load(); conn != nil && onlyAlert(conn) && ended(ctx, conn, strings.Contains(err.Error(), "http2: client conn")) {
		if _, dead := conn.Read(make([]byte, 1)); dead != nil {
			alert = errors.Join(err, dead)
		}
	}
	for text, words := range map[string]string{
		"tls: expired certificate":           "this node's certificate has expired",
		"tls: unknown certificate authority": "this node's certificate is of another cluster, or signed by a root that the cluster has rotated away: leave and join again",
		"tls: bad certificate":               "this node's certificate was refused",
	} {
		if strings.Contains(alert.Error(), text) {
			return fmt.Errorf("%s: %w: %w", words, err, errdefs.ErrUnauthenticated)
		}
	}
	return err
}

// alertRecord is the size of an encrypted alert: a record's header, level, description,
// type and tag. The first frame of an HTTP/2 server is longer.
const alertRecord = 5 + 2 + 1 + 16

// onlyAlert reports whether a connection has received at most an alert since its
// handshake.
func onlyAlert(c *tls.Conn) bool {
	w, ok := c.NetConn().(*watched)
	return ok && w.received.Load()-w.handshake <= alertRecord
}

// closeTime is how long net/http may take to close a connection that it has given
// up.
const closeTime = 100 * time.Millisecond

// ended reports whether net/http has closed a connection. If soon is set, net/http
// has given it up and closes it within a moment, so ended waits for that.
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
