package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// Call declares a request that one node sends to another, with a request of type In and a response of type Out. The server
// and the caller use the same value, so they cannot disagree about the path or the types.
//
// Both types are sent as JSON, with two exceptions: a request of type None has no body, and a request of type []byte is
// the body itself.
type Call[In, Out any] struct {
	Method string // POST if empty
	Path   string
	Who    Who
	Where  Where
	// Unreadable starts the error message for a request that cannot be decoded.
	Unreadable string
}

// None is the type of a request or response without content.
type None = struct{}

// Request is an encoded Call on its way to a Target.
type Request struct {
	Method string
	Path   string
	Body   []byte // nil if the request has no body
	// Decode reads the body of a successful response.
	Decode func(response []byte) error
}

// Target delivers requests to a node. Client.ToLeader, Client.ToNode and ToHost provide targets.
type Target func(ctx context.Context, r Request) error

// Ask sends the call to a target and returns the response.
func (c Call[In, Out]) Ask(ctx context.Context, to Target, in In) (Out, error) {
	var out Out
	body, err := encode(in)
	if err != nil {
		return out, err
	}
	err = to(ctx, Request{
		Method: cmp.Or(c.Method, http.MethodPost),
		Path:   c.Path,
		Body:   body,
		Decode: func(response []byte) error { return json.Unmarshal(response, &out) },
	})
	return out, err
}

// Tell is like Ask for a caller that does not need the response.
func (c Call[In, Out]) Tell(ctx context.Context, to Target, in In) error {
	_, err := c.Ask(ctx, to, in)
	return err
}

// Handle returns the endpoint that answers the call with a function.
func (c Call[In, Out]) Handle(answer func(r *http.Request, in In) (Out, error)) Endpoint {
	serve := func(w http.ResponseWriter, r *http.Request) {
		in, err := decode[In](w, r, c.Unreadable)
		if err != nil {
			writeError(w, err)
			return
		}
		out, err := answer(r, in)
		if err != nil {
			writeError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // the peer detects an incomplete response
	}
	return Stream{Method: c.Method, Path: c.Path, Who: c.Who, Where: c.Where}.Handle(http.HandlerFunc(serve))
}

// HandleFromNode is like Handle for a function that needs the ID of the calling node, which comes from its certificate.
func (c Call[In, Out]) HandleFromNode(answer func(ctx context.Context, nodeID string, in In) (Out, error)) Endpoint {
	return c.Handle(func(r *http.Request, in In) (out Out, err error) {
		nodeID, err := Identify(r)
		if err != nil {
			return out, err
		}
		return answer(r.Context(), nodeID, in)
	})
}

// HandleScreened returns the endpoint for a call that only the leader answers. Other managers normally
// respond with the leader's address. Here they first call the screen function, which may reject the request
// instead, so that a peer is not redirected to a leader that it could not reach.
func (c Call[In, Out]) HandleScreened(answer func(*http.Request, In) (Out, error), screen func(In) error) Endpoint {
	e := c.Handle(answer)
	e.Handler = screened{e.Handler, func(w http.ResponseWriter, r *http.Request) error {
		// If the request cannot be decoded, skip this check and let the leader report the error.
		if in, err := decode[In](w, r, c.Unreadable); err == nil {
			return screen(in)
		}
		return nil
	}}
	return e
}

type screened struct {
	http.Handler
	screen func(http.ResponseWriter, *http.Request) error
}

// Download declares a call with a JSON request of type In, and a response of any length and format.
type Download[In any] struct {
	Path  string
	Who   Who
	Where Where
	// Unreadable starts the error message for a request that cannot be decoded.
	Unreadable string
}

// Handle returns the endpoint that answers the download with a function, which writes the response.
func (d Download[In]) Handle(send func(w http.ResponseWriter, r *http.Request, in In)) Endpoint {
	return d.stream().Handle(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		in, err := decode[In](w, r, d.Unreadable)
		if err != nil {
			writeError(w, err)
			return
		}
		send(w, r, in)
	}))
}

func (d Download[In]) stream() Stream { return Stream{Path: d.Path, Who: d.Who, Where: d.Where} }

// Stream declares a call whose request and response have any length and format, such as a session.
type Stream struct {
	Method string // POST if empty
	Path   string // {name} matches one segment of the path
	Who    Who
	Where  Where
}

// Handle returns the endpoint that answers the stream with a handler.
func (s Stream) Handle(h http.Handler) Endpoint {
	return routes.On(cmp.Or(s.Method, http.MethodPost), s.Path, s.Who, s.Where, h)
}

// Mount declares a prefix under which a node passes requests with any method and path to another HTTP server.
type Mount struct {
	Prefix string
	Who    Who
	Where  Where
}

// Handle returns the endpoint that passes requests to a handler, without the prefix.
func (m Mount) Handle(h http.Handler) Endpoint {
	return routes.On("", m.Prefix+"/{rest...}", m.Who, m.Where, http.StripPrefix(m.Prefix, h))
}

// The node-to-node calls of package session are declared in package rpc, because rpc imports session and the
// reverse import would be a cycle.
var (
	// SessionStream is a node's session with the leader.
	SessionStream = Stream{Path: session.PathSession, Who: Nodes, Where: Leader}
	// SessionAnswerStream carries a node's answer to a request that the leader has sent in the session.
	SessionAnswerStream = Stream{Path: session.PathCall + "{id}", Who: Nodes, Where: Leader}
	// IdentityCall is the request with which a machine that has no session with the leader asks whether
	// another machine uses the same node identity, or reports that it was rejected as a duplicate.
	IdentityCall = Call[session.IdentityRequest, session.IdentityAnswer]{
		Path: session.PathIdentity, Who: Nodes, Where: Leader, Unreadable: "unreadable request about a node's identity",
	}
)

// ForwardedAPI receives the API requests that other managers forward.
var ForwardedAPI = Mount{Prefix: PathAPI, Who: OnlyManagers, Where: AnyNode}

// encode returns the body of a request.
func encode[In any](in In) ([]byte, error) {
	switch in := any(in).(type) {
	case None:
		return nil, nil
	case []byte:
		return in, nil
	}
	return json.Marshal(in)
}

// decode reads the body of a request, up to MaxBody.
func decode[In any](w http.ResponseWriter, r *http.Request, unreadable string) (in In, err error) {
	r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
	switch into := any(&in).(type) {
	case *None:
	case *[]byte:
		*into, err = io.ReadAll(r.Body)
	default:
		if err := json.NewDecoder(r.Body).Decode(into); err != nil {
			return in, errdefs.ErrInvalidArgument.WithMessage(cmp.Or(unreadable, "unreadable request") + ": " + err.Error())
		}
	}
	return in, err
}
