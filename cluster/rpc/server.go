package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/cluster/session"
)

const (
	// MaxBody bounds the body of a request or response, in bytes. The largest is a
	// node's description with its plugins and labels, or a request for an image with many manifests.
	MaxBody = 256 << 10
	// maxHeader is the maximum size in bytes of a request's headers. Forwarded API requests have the largest
	// headers, because they may contain a registry password.
	maxHeader = 64 << 10
	// maxFrame is the maximum size in bytes of an HTTP/2 frame. Both ends allocate a buffer of this size: the
	// server for each connection, even an unauthenticated one, and the client for each request with a large
	// body.
	maxFrame = 64 << 10
	// connectionWindow is the number of bytes that a peer may send before handlers read them. It bounds the memory of a
	// connection, even an unauthenticated one.
	connectionWindow = 1 << 20
	// streamWindow is as large as possible, so that only connectionWindow applies. net/http queues the updates of a stream's
	// window behind the stream's response. Input that a command does not read would otherwise block the command's output.
	// net/http documents a smaller limit, but accepts this value. TestUnreadResponseDoesNotBlockTheRequest checks that.
	streamWindow = math.MaxInt32
	// readHeaderTimeout bounds how long a peer may take to send the headers.
	readHeaderTimeout = 10 * time.Second
	// idleTimeout is how long an unused connection of another node stays open.
	idleTimeout = 2 * time.Minute
)

// Who specifies which peers may call an endpoint. The zero value allows no peer.
type Who int

const (
	// Anyone allows all peers, including unauthenticated ones. The handler must itself verify a join token,
	// or a proof that the peer owns the key of an expired certificate.
	Anyone Who = iota + 1
	// Certified allows all peers with a cluster certificate. On workers this includes nodes that were removed
	// from the cluster; a manager rejects the nodes whose removal it has applied. The handler must itself
	// verify the content of the request.
	Certified
	Nodes        // members of this cluster, checked against both the certificate and the current cluster state
	OnlyManagers // managers, checked against both the certificate and the current cluster state
)

// Where specifies which nodes serve an endpoint. The zero value means that no node serves it.
type Where int

const (
	Leader  Where = iota + 1 // Only the leader serves the endpoint; other managers respond with the leader's address.
	AnyNode                  // Every node serves the endpoint; a handler that needs the leader must check that itself.
)

// Endpoint is an HTTP route that a node serves to other nodes: a declared call together with its handler. The
// Handle methods of the declaration types, such as Call and Stream, return an Endpoint. Each feature package
// exports its calls as a slice of endpoints.
type Endpoint = routes.Route[Who, Where, http.Handler]

// Rules checks requests against the access rules of endpoints.
type Rules interface {
	// mayCall returns an error if the peer of a request does not satisfy a rule.
	mayCall(r *http.Request, rule Who) error
	// isLeader reports whether this node is the leader. If it is not, isLeader may add the leader's address
	// to the response headers.
	isLeader(r *http.Request, answer http.Header) bool
}

// Serve handles requests from other nodes on the cluster port until ctx is canceled.
func Serve(ctx context.Context, port *cluster.Port, by Rules, endpoints []Endpoint, log *zap.Logger) error {
	srv, err := NewServer(by, endpoints, log)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	err = srv.Serve(port.Listener(cluster.ProtocolHTTP))
	if errors.Is(err, net.ErrClosed) {
		<-ctx.Done() // The port was closed because the cluster node is stopping, and the cluster node returns the cause.
	}
	if ctx.Err() == nil {
		return fmt.Errorf("serve requests from other nodes: %w", err)
	}
	return ctx.Err()
}

// NewServer returns an HTTP server that checks each endpoint's access rule and limits the resources that a
// peer can consume.
func NewServer(by Rules, endpoints []Endpoint, log *zap.Logger) (*http.Server, error) {
	h, err := guarded(by, endpoints)
	if err != nil {
		return nil, err
	}
	return &http.Server{
		Handler:           oneAtATime(h),
		ConnContext:       ConnContext,
		ReadHeaderTimeout: readHeaderTimeout,
		MaxHeaderBytes:    maxHeader,
		IdleTimeout:       idleTimeout,
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize:              maxFrame,
			MaxReceiveBufferPerConnection: connectionWindow,
			MaxReceiveBufferPerStream:     streamWindow,
		},
		ErrorLog: zap.NewStdLog(log.Named("peers")),
	}, nil
}

// visit is the per-connection state for requests.
type visit struct {
	conn net.Conn
	busy atomic.Bool
}

type connRequestStateKey struct{}

// ConnContext is the http.Server.ConnContext of the servers that NewServer returns.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connRequestStateKey{}, &visit{conn: c})
}

// AbortStream ends the blocked reads and writes of a request to a Stream, by closing its dedicated connection. A write
// deadline would not do that: HTTP/2 queues the reset of the stream behind the data that a lost host never acknowledges.
func AbortStream(r *http.Request) {
	if v, ok := r.Context().Value(connRequestStateKey{}).(*visit); ok {
		_ = v.conn.Close() // The peer notices the closed connection, and nothing can be done about an error.
	}
}

// oneAtATime closes the connection of an unauthenticated peer that sends two requests at once. HTTP/2 allows
// hundreds of concurrent requests, each with headers and a body. The cluster port limits the number of
// unauthenticated connections, and this handler limits the resources that each connection can use.
func oneAtATime(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			v, _ := r.Context().Value(connRequestStateKey{}).(*visit)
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

// guarded returns a handler that routes requests to endpoints and checks each endpoint's access rule.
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
			err := errdefs.ErrUnavailable.WithMessage("this manager is not the leader")
			if s, ok := e.Handler.(screened); ok {
				if refusal := s.screen(w, r); refusal != nil {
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

// Identify returns the ID of the node that sent a request.
func Identify(r *http.Request) (string, error) {
	id, err := ca.PeerIdentity(r.TLS)
	return id.NodeID, err
}

func writeError(w http.ResponseWriter, err error) {
	api.SetReasonHeader(w.Header(), err)
	http.Error(w, err.Error(), errhttp.ToHTTP(err))
}
