package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/httpapi"
)

// apiTunnel serves the API to the clients whose TLS connections the nodes pass on from the console's domain. These
// connections get the same server as those of the API port, so only a token or a client certificate authenticates them.
type apiTunnel struct {
	listener atomic.Pointer[tunnelListener] // nil unless this node is a manager, and api.ConsoleAPILabel is set
}

// follow starts and stops the server as the cluster's setting changes, until ctx is canceled.
func (t *apiTunnel) follow(ctx context.Context, state *store.Store, port *apiPort) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	stop := func() {}
	defer func() { stop() }()
	return state.RunOnChange(ctx, func() time.Duration {
		isOn := state.View().Cluster().ServesAPIOnConsole()
		if isOn == (t.listener.Load() != nil) {
			return 0
		}
		if !isOn {
			stop()
			return 0
		}
		ctx, cancel := context.WithCancel(ctx)
		l := &tunnelListener{conns: make(chan net.Conn), done: ctx.Done(), cancel: cancel}
		t.listener.Store(l)
		stop = func() {
			t.listener.Store(nil)
			cancel()
		}
		serving.Go(func() {
			err := httpapi.ServeTLS(ctx, httpapi.WithTLS(l, port.guard, port.log), port.handler, port.guard, port.log)
			if err != nil && !errors.Is(err, context.Canceled) {
				port.log.Warn("cannot serve the API on the console's domain", zap.Error(err))
			}
		})
		return 0
	}, api.KindCluster)
}

// ServeHTTP answers router.APITunnelPath.
func (t *apiTunnel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Security-Policy", "default-src 'none'") // See isFromConsole.
	l := t.listener.Load()
	if l == nil || r.Header.Get("Upgrade") != api.APIProtocol {
		http.NotFound(w, r)
		return
	}
	raw, _, err := http.NewResponseController(w).Hijack() // The peer sends nothing before the response.
	if err != nil {
		http.Error(w, "cannot upgrade the connection: "+err.Error(), http.StatusInternalServerError)
		return
	}
	conn := &tunnelConn{Conn: raw, from: &net.TCPAddr{IP: net.ParseIP(r.Header.Get("X-Real-Ip"))}, closed: make(chan struct{})}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Time{}) // If this fails, so does the write.
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+api.APIProtocol+"\r\n\r\n"); err != nil {
		return
	}
	select {
	case l.conns <- conn:
	case <-l.done:
	}
	select {
	case <-conn.closed:
	case <-l.done:
	}
}

// tunnelListener is a net.Listener for upgraded connections.
type tunnelListener struct {
	conns  chan net.Conn
	done   <-chan struct{}
	cancel context.CancelFunc
}

func (l *tunnelListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *tunnelListener) Close() error {
	l.cancel()
	return nil
}

func (l *tunnelListener) Addr() net.Addr { return &net.TCPAddr{} }

// tunnelConn has the IP address of the client, for the API's limits and for the audit log.
type tunnelConn struct {
	net.Conn
	from   net.Addr
	closed chan struct{}
	once   sync.Once
}

func (c *tunnelConn) RemoteAddr() net.Addr { return c.from }

func (c *tunnelConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
