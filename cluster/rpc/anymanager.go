package rpc

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
)

// AnyManager is an HTTP transport for requests that any manager can answer. It keeps a connection to one
// manager, and tries the other managers when that connection fails.
type AnyManager struct {
	client *Client
	// isServed reports whether a response comes from the endpoint's handler. A manager with outdated state refuses the
	// nodes that it does not know before they reach the handler, although another manager would serve them.
	isServed func(*http.Response) bool

	mu   sync.Mutex
	kept *managerTransport
}

type managerTransport struct {
	*cluster.Transport
	addr string
}

// NewAnyManager returns an AnyManager without a connection.
func NewAnyManager(c *Client, isServed func(*http.Response) bool) *AnyManager {
	return &AnyManager{client: c, isServed: isServed}
}

var errNotServed = errors.New("a manager has refused this node's request")

// RoundTrip implements http.RoundTripper. The host in the request's URL is ignored. A request that modifies
// state is retried on another manager only if no manager can have received it.
func (a *AnyManager) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := newResendable(r.Body)
	if err != nil {
		return nil, err
	}
	resp, err := a.send(r, body)
	switch {
	case err != nil:
		body.discard()
		return nil, err
	// After a protocol upgrade, the response body is the connection itself, and must stay writable.
	case resp.StatusCode == http.StatusSwitchingProtocols:
		body.discard()
	default:
		resp.Body = discardOnClose{resp.Body, body}
	}
	return resp, nil
}

func (a *AnyManager) send(r *http.Request, body *resendable) (resp *http.Response, err error) {
	spent := false // spent is true once part of the request body has been consumed and cannot be sent again.
	var sent atomic.Bool
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	try := func(to *managerTransport) error {
		content, ok := body.next()
		if !ok {
			spent = true
			return err // Return the error of the previous attempt.
		}
		q := r.Clone(ctx)
		q.URL.Host, q.Body = to.addr, content
		send := to.RoundTrip
		if q.Header.Get("Upgrade") != "" { // An upgrade request, such as for a WebSocket, needs its own connection.
			send = to.Upgrade
		}
		resp, err = send(q)
		if err == nil && !a.isServed(resp) {
			err = errors.Join(errNotServed, resp.Body.Close())
			sent.Store(false) // The request has had no effect.
		}
		return err
	}
	final := func() bool { return spent || sent.Load() && r.Method != http.MethodGet && r.Method != http.MethodHead }
	if to := a.last(); to != nil {
		if try(to) == nil || final() || r.Context().Err() != nil {
			return resp, err
		}
		a.keep(to, nil)
	}
	if asked := a.client.EachManager(ctx, func(p swarm.Peer) error {
		to := &managerTransport{a.client.toManager(p.NodeID, p.Addr), p.Addr}
		if try(to) == nil {
			a.keep(nil, to)
			return nil
		}
		to.CloseIdleConnections()
		if final() {
			return nil // Stop trying other managers. The variable err holds the reason for the failure.
		}
		return err
	}); asked != nil {
		return nil, asked
	}
	return resp, err
}

func (a *AnyManager) last() *managerTransport {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.kept
}

// keep replaces the cached manager connection, unless another request has already replaced it.
func (a *AnyManager) keep(was, is *managerTransport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.kept == was {
		a.kept, is = is, was
	}
	if is != nil {
		is.CloseIdleConnections() // The connection is closed after its last request has finished.
	}
}

// Run closes the connection when ctx is canceled.
func (a *AnyManager) Run(ctx context.Context) {
	<-ctx.Done()
	a.keep(a.last(), nil)
}
