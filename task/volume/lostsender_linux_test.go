package volume

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// losingListener accepts connections to a host that can be lost. From then on, a write blocks as it does on a full socket.
type losingListener struct {
	net.Listener
	isLost  atomic.Bool
	blocked chan struct{}
}

type losingConn struct {
	net.Conn
	listener *losingListener
	closed   chan struct{}
	once     sync.Once
}

func (l *losingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &losingConn{Conn: conn, listener: l, closed: make(chan struct{})}, err
}

func (c *losingConn) Write(p []byte) (int, error) {
	if !c.listener.isLost.Load() {
		return c.Conn.Write(p)
	}
	select {
	case c.listener.blocked <- struct{}{}:
		<-c.closed
	case <-c.closed:
	}
	return 0, net.ErrClosed
}

func (c *losingConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func TestFailoverDoesNotWaitForATransferFromTheLostHost(t *testing.T) {
	p := newPair(t)
	must(t, p.send())

	server := httptest.NewUnstartedServer(http.HandlerFunc(p.replica.Receive))
	listener := &losingListener{Listener: server.Listener, blocked: make(chan struct{})}
	server.Listener = listener
	server.EnableHTTP2 = true
	server.Config.ConnContext = rpc.ConnContext
	server.StartTLS()
	defer server.Close()
	defer server.CloseClientConnections()
	p.home.Exchange = func(ctx context.Context, _, _ string, body io.Reader) (io.ReadCloser, error) {
		return exchange(ctx, server, body)
	}
	p.replica.Permit = func(context.Context, api.CopyPermission) error {
		listener.isLost.Store(true) // The receiver writes its index next.
		return nil
	}
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	sender.Go(func() {
		_, _ = p.home.Run(ctx, api.VolumeJob{Kind: api.JobSend, Volumes: []api.JobVolume{p.volume}}, new(atomic.Uint64))
	})
	<-listener.blocked

	activation := api.VolumeJob{Kind: api.JobActivate, Volumes: []api.JobVolume{p.volume}, Until: occasion}
	if _, err := p.replica.Run(ctx, activation, new(atomic.Uint64)); err != nil {
		t.Fatalf("the replica was not promoted: %v", err)
	}
}
