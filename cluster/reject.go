package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// refusalTime is how long a rejected node has to read the reason for the rejection.
	refusalTime = 5 * time.Second
	// lingerTime is how long a connection stays half open after a TLS alert. If the connection were closed
	// immediately with unread data, the kernel would reset it and the alert could be lost.
	lingerTime = time.Second
)

// rejectServer is an HTTP server for nodes that have a valid certificate but are not allowed to connect. It
// answers every request with the reason for the rejection.
type rejectServer struct {
	listener *protocolListener
	server   *http.Server

	mu  sync.Mutex
	why map[net.Conn]error
}

type whyKey struct{}

func newRejectServer(l *protocolListener) *rejectServer {
	r := &rejectServer{listener: l, why: map[net.Conn]error{}}
	r.server = &http.Server{
		ReadHeaderTimeout: refusalTime,
		ErrorLog:          log.New(io.Discard, "", 0), // Errors on the connections of rejected nodes are not worth logging.
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			r.mu.Lock()
			defer r.mu.Unlock()
			return context.WithValue(ctx, whyKey{}, r.why[c])
		},
		ConnState: func(c net.Conn, s http.ConnState) {
			if s == http.StateClosed {
				r.mu.Lock()
				defer r.mu.Unlock()
				delete(r.why, c)
			}
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			err, _ := req.Context().Value(whyKey{}).(error)
			if err == nil {
				err = errdefs.ErrPermissionDenied
			}
			w.Header().Set("Connection", "close")
			api.SetReasonHeader(w.Header(), err)
			http.Error(w, err.Error(), errhttp.ToHTTP(err))
		}),
	}
	return r
}

func (r *rejectServer) run() { _ = r.server.Serve(r.listener) } // Serve returns when the listener is closed.

func (r *rejectServer) close() {
	_ = r.listener.Close()
	_ = r.server.Close()
}

// deliver passes a connection to the rejectServer. An error means that the server did not accept the connection.
func (r *rejectServer) deliver(c *tls.Conn, why error) error {
	r.mu.Lock()
	r.why[c] = why
	r.mu.Unlock()
	err := r.listener.deliver(c)
	if err != nil {
		r.mu.Lock()
		delete(r.why, c)
		r.mu.Unlock()
		return errors.Join(why, err)
	}
	return nil
}

// linger closes the write side of a connection, then briefly reads and discards any data that the peer still sends.
func linger(c net.Conn) {
	half, ok := c.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	_ = c.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, c, handshakeBytes)
}
