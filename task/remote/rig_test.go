package remote

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// rig is a test leader with real node sessions.
type rig struct {
	*Nodes
	t   *testing.T
	hub *httptest.Server
}

func newRig(t *testing.T, objects ...api.Object) *rig {
	s := store.New()
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, o := range append(objects, &api.Cluster{Meta: api.Meta{ID: "c"}}) {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	server := session.NewServer(session.ServerConfig{
		Store: s, Log: zap.NewNop(), Hosts: reachable{}, Leader: func() (string, string, bool) { return "", "", false },
		Identify: func(r *http.Request) (string, error) { return r.Header.Get("Test-Node"), nil },
	})
	r := &rig{Nodes: &Nodes{Sessions: server, Store: s, Log: zap.NewNop()}, t: t, hub: httptest.NewUnstartedServer(server)}
	r.hub.EnableHTTP2 = true
	r.hub.StartTLS()
	t.Cleanup(r.hub.Close)
	r.run(server.Run)
	return r
}

// run runs a function until the test ends.
func (r *rig) run(f func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = f(ctx)
	}()
	r.t.Cleanup(func() { cancel(); <-done })
}

// connect connects a node, and returns when it has a session.
func (r *rig) connect(id string, methods map[string]session.Method) *session.Outbox {
	connected := make(chan bool, 10)
	c := session.NewClient(session.ClientConfig{
		Leader: func(context.Context) (session.Transport, string, error) {
			return asNode{id, r.hub.Client().Transport}, r.hub.URL, nil
		},
		Moved: func(string, string) {}, Apply: func(context.Context, *api.NodeState) error { return nil },
		Online: func(yes bool) { connected <- yes }, Methods: methods, Log: zap.NewNop(),
	})
	c.Hello(session.Hello{Description: swarm.NodeDescription{Hostname: id}})
	r.run(c.Run)
	for !<-connected {
	}
	return c.Outbox
}

// reachable reports all hosts as reachable.
type reachable struct{}

func (reachable) Unreachable(string) bool          { return false }
func (reachable) DaemonDown(string) bool           { return false }
func (reachable) Link(string) link.Link            { return link.Link{} }
func (reachable) Check(string)                     {}
func (reachable) Lost(string) (time.Time, bool)    { return time.Time{}, false }
func (reachable) Watch() (<-chan struct{}, func()) { return nil, func() {} }

// asNode sends requests as a node.
type asNode struct {
	id string
	http.RoundTripper
}

// Upgrade implements session.Transport.
func (a asNode) Upgrade(r *http.Request) (*http.Response, error) {
	t := a.RoundTripper.(*http.Transport).Clone()
	t.ForceAttemptHTTP2, t.TLSNextProto, t.TLSClientConfig.NextProtos = false, map[string]func(string, *tls.Conn) http.RoundTripper{}, []string{"http/1.1"}
	r.Header.Set("Test-Node", a.id)
	return t.RoundTrip(r)
}

func (a asNode) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Test-Node", a.id)
	return a.RoundTripper.RoundTrip(r)
}
