package rpc

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster"
)

// AnyManager is a transport for requests that every manager can answer. It keeps the connection to one of
// them, and asks the others when that fails.
type AnyManager struct {
	client *Client
	// answers reports whether a manager knows such requests: those of an earlier release may not.
	answers func(*http.Response) bool

	mu   sync.Mutex
	kept *toOne
}

type toOne struct {
	*cluster.Transport
	addr string
}

// NewAnyManager returns an AnyManager without a connection.
func NewAnyManager(c *Client, answers func(*http.Response) bool) *AnyManager {
	return &AnyManager{client: c, answers: answers}
}

// errTooOld is why a manager is passed over.
var errTooOld = errors.New("a manager runs an older version of shoal: upgrade it")

// RoundTrip implements http.RoundTripper. The request's host does not matter. A request that changes something
// is sent to another manager only if no manager can have got it.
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
	case resp.StatusCode == http.StatusSwitchingProtocols: // the body is the connection, and must stay writable
		body.discard()
	default:
		resp.Body = discardOnClose{resp.Body, body}
	}
	return resp, nil
}

func (a *AnyManager) send(r *http.Request, body *resendable) (resp *http.Response, err error) {
	spent := false // a part of the body is gone
	var sent atomic.Bool
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	try := func(to *toOne) error {
		content, ok := body.next()
		if !ok {
			spent = true
			return err // of the previous attempt
		}
		q := r.Clone(ctx)
		q.URL.Host, q.Body = to.addr, content
		send := to.RoundTrip
		if q.Header.Get("Upgrade") != "" { // such as a WebSocket, which needs a connection of its own
			send = to.Upgrade
		}
		resp, err = send(q)
		if err == nil && !a.answers(resp) {
			err = errors.Join(errTooOld, resp.Body.Close())
			sent.Store(false)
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
		to := &toOne{a.client.toManager(p.NodeID, p.Addr), p.Addr}
		if try(to) == nil {
			a.keep(nil, to)
			return nil
		}
		to.CloseIdleConnections()
		if final() {
			return nil // err says why
		}
		return err
	}); asked != nil {
		return nil, asked
	}
	return resp, err
}

func (a *AnyManager) last() *toOne {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.kept
}

// keep replaces a connection, unless another request has done so.
func (a *AnyManager) keep(was, is *toOne) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.kept == was {
		a.kept, is = is, was
	}
	if is != nil {
		is.CloseIdleConnections() // after its last request
	}
}

// Run closes the connection when ctx ends.
func (a *AnyManager) Run(ctx context.Context) {
	<-ctx.Done()
	a.keep(a.last(), nil)
}
