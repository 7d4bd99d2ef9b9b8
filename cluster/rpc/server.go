package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/session"
	"shoal/internal/routes"
)

const (
	// MaxBody bounds the body of a request or response, in bytes. The largest is a
	// node's description with its plugins and labels.
	MaxBody = 256 << 10
	// maxHeader bounds the headers of a request, in bytes. The largest are those of
	// forwarded API requests, which may contain a registry password.
	maxHeader = 64 << 10
	// maxFrame bounds the frames of HTTP/2, in bytes. Both ends allocate a buffer of this size: the server for each
	// connection, also of an unauthenticated peer, and the client for each request with a large body.
	maxFrame = 64 << 10
	// headerTime bounds how long a peer may take to send the headers.
	headerTime = 10 * time.Second
	// idleTimeout is how long an unused connection of another node stays open.
	idleTimeout = 2 * time.Minute
)

// Who says which peers may call an endpoint. The zero value allows none.
type Who int

const (
	// Anyone includes unauthenticated peers: the endpoint verifies a join token or
	// a proof of an expired certificate's key itself.
	Anyone Who = iota + 1
	// Certified includes nodes that were removed, on workers: the port of managers refuses
	// them. The endpoint verifies what they say itself.
	Certified
	Nodes        // members of this cluster, by certificate and current state
	OnlyManagers // managers, by certificate and current state
)

// Where says on which nodes an endpoint works. The zero value means none.
type Where int

const (
	Leader  Where = iota + 1 // other managers answer with the leader's address
	AnyNode                  // the handler checks itself if it needs the leader
)

// Endpoint is a route that a node serves to other nodes.
type Endpoint = routes.Route[Who, Where, http.Handler]

// On returns an Endpoint. Its signature requires a rule.
func On(method, pattern string, who Who, where Where, h http.Handler) Endpoint {
	return routes.On(method, pattern, who, where, h)
}

// Rules check requests against the rules of endpoints.
type Rules interface {
	// mayCall returns an error if the peer of a request does not satisfy a rule.
	mayCall(r *http.Request, rule Who) error
	// isLeader reports whether this node leads. If not, it may add the leader's
	// address to the response headers.
	isLeader(r *http.Request, answer http.Header) bool
}

// Serve serves other nodes on the port until ctx ends.
func Serve(ctx context.Context, port *cluster.Port, by Rules, endpoints []Endpoint, log *zap.Logger) error {
	srv, err := NewServer(by, endpoints, log)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	err = srv.Serve(port.Listener(cluster.ProtocolHTTP))
	if errors.Is(err, net.ErrClosed) {
		<-ctx.Done() // the port stopped with the cluster node, which returns the cause
	}
	if ctx.Err() == nil {
		return fmt.Errorf("answer other nodes: %w", err)
	}
	return ctx.Err()
}

// NewServer returns a server that checks each endpoint's rule, with limits on what
// a peer can cost.
func NewServer(by Rules, endpoints []Endpoint, log *zap.Logger) (*http.Server, error) {
	h, err := guarded(by, endpoints)
	if err != nil {
		return nil, err
	}
	return &http.Server{
		Handler:           oneAtATime(h),
		ConnContext:       withVisit,
		ReadHeaderTimeout: headerTime,
		MaxHeaderBytes:    maxHeader,
		IdleTimeout:       idleTimeout,
		HTTP2:             &http.HTTP2Config{MaxReadFrameSize: maxFrame},
		ErrorLog:          zap.NewStdLog(log.Named("peers")),
	}, nil
}

// visit is the per-connection state for requests.
type visit struct {
	conn net.Conn
	busy atomic.Bool
}

type visitKey struct{}

func withVisit(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, visitKey{}, &visit{conn: c})
}

// oneAtATime closes the connection of an unauthenticated peer that sends two
// requests at once. HTTP/2 allows hundreds of concurrent requests, each with
// headers and a body. The port limits the number of unauthenticated connections,
// and this limits the cost of each.
func oneAtATime(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			v, _ := r.Context().Value(visitKey{}).(*visit)
			if v == nil || !v.busy.CompareAndSwap(false, true) {
				if v != nil {
					_ = v.conn.Close()
				}
				panic(http.ErrAbortHandler)
			}
			defer v.busy.Store(false)
		}
		h.ServeHTTP(w, r)
	})
}

// guarded returns a handler that checks each endpoint's rule.
func guarded(by Rules, endpoints []Endpoint) (http.Handler, error) {
	table := routes.Table[Who, Where, http.Handler](endpoints)
	if err := table.Check(); err != nil {
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e, vars := table.Find(r.Method, r.URL.Path)
		if e == nil {
			http.NotFound(w, r)
			return
		}
		if err := by.mayCall(r, e.Who); err != nil {
			writeError(w, err)
			return
		}
		if e.Where == Leader && !by.isLeader(r, w.Header()) {
			err := errdefs.ErrUnavailable.WithMessage("this manager does not lead")
			if s, ok := e.Handler.(screened); ok {
				r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
				if refusal := s.screen(r); refusal != nil {
					w.Header().Del(session.LeaderHeader)
					err = refusal
				}
			}
			writeError(w, err)
			return
		}
		for name, value := range vars {
			r.SetPathValue(name, value)
		}
		e.Handler.ServeHTTP(w, r)
	}), nil
}

// Screened returns a handler for the leader. On other managers, screen may refuse a request instead of naming
// the leader to a peer that could not reach it.
func Screened(h http.Handler, screen func(*http.Request) error) http.Handler {
	return screened{h, screen}
}

type screened struct {
	http.Handler
	screen func(*http.Request) error
}

// Identify returns the ID of the node that sent a request.
func Identify(r *http.Request) (string, error) {
	id, err := ca.PeerIdentity(r.TLS)
	return id.NodeID, err
}

// Answer makes a handler of a function that returns a JSON response.
func Answer(f func(r *http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
		out, err := f(r)
		if err != nil {
			writeError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // the peer detects an incomplete response
	})
}

func writeError(w http.ResponseWriter, err error) {
	http.Error(w, err.Error(), errhttp.ToHTTP(err))
}
