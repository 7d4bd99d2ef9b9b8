package httpapi

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// laggingGuard simulates a follower that learns about a client's token or certificate only after two failed lookups.
type laggingGuard struct {
	fakeGuard
	catchesUp bool
	lookups   atomic.Int32
}

func (g *laggingGuard) knowsClient() bool { return g.lookups.Add(1) > 2 && g.catchesUp }

func (g *laggingGuard) IsFollower() bool { return true }

func (g *laggingGuard) TakesTokens() bool { return g.knowsClient() }

func (g *laggingGuard) VerifyClient([]*x509.Certificate) (access.Caller, error) {
	if !g.knowsClient() {
		return access.Caller{}, &clusterapi.UnknownCertificateError{Name: "ann"}
	}
	return access.Caller{Means: access.Certificate, Name: "ann"}, nil
}

// TestFollowerWaitsForNewCredentials covers a script that creates a token or certificate and immediately uses
// it on another manager.
func TestFollowerWaitsForNewCredentials(t *testing.T) {
	for name, c := range map[string]struct{ hasCertificate, catchesUp bool }{
		"the cluster's first token": {catchesUp: true},
		"a new certificate":         {hasCertificate: true, catchesUp: true},
		"a cluster without tokens":  {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := &tls.Config{InsecureSkipVerify: true}
			if c.hasCertificate {
				cert, err := selfSigned("ann")
				if err != nil {
					t.Fatal(err)
				}
				config.Certificates = []tls.Certificate{*cert}
			}
			err := readGreeting(t, &laggingGuard{catchesUp: c.catchesUp}, config)
			if c.catchesUp && err != nil {
				t.Errorf("the client was refused: %v", err)
			}
			if !c.catchesUp && (err == nil || !strings.Contains(err.Error(), "bad certificate")) {
				t.Errorf("got %v, want a refused handshake", err)
			}
		})
	}
}

// readGreeting connects to a TLS listener that sends one byte to each client that it accepts, and tries to
// read that byte.
func readGreeting(t *testing.T, auth ClientAuth, config *tls.Config) error {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := newTLSListener(tcp, auth, time.Hour, zap.NewNop())
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			if callerOf(identify(t.Context(), conn)).refusal == nil {
				_, _ = io.WriteString(conn, "!")
			}
			_ = conn.Close()
		}
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), config)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = io.ReadFull(conn, make([]byte, 1))
	return err
}

// TestDroppedConnectionStopsWaiting checks that a connection that was dropped to make room for a new
// connection stops waiting for its certificate to be replicated. Otherwise the limit on unauthenticated
// connections would not limit the work that a follower does.
func TestDroppedConnectionStopsWaiting(t *testing.T) {
	cert, err := selfSigned("ann")
	if err != nil {
		t.Fatal(err)
	}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	guard := &pausingGuard{paused: make(chan struct{}), resume: make(chan struct{})}
	core, logged := observer.New(zap.DebugLevel)
	l := newTLSListener(tcp, guard, time.Hour, zap.New(core))
	defer l.Close()
	conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*cert}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	<-guard.paused
	for range maxUnauthPerAddr {
		l.unauth.Add(conn.LocalAddr(), func() {})
	}
	close(guard.resume)
	for logged.Len() == 0 { // wait until the TLS handshake is rejected, which happens at the latest when the handshake times out
		time.Sleep(time.Millisecond)
	}
	if n := guard.verified.Load(); n != 1 {
		t.Errorf("the certificate was verified %d times, want no repetition after the connection was dropped", n)
	}
}

// pausingGuard simulates a follower that does not know a client's certificate and that blocks during the
// first verification.
type pausingGuard struct {
	laggingGuard
	paused, resume chan struct{}
	verified       atomic.Int32
}

func (g *pausingGuard) VerifyClient(chain []*x509.Certificate) (access.Caller, error) {
	if g.verified.Add(1) == 1 {
		close(g.paused)
		<-g.resume
	}
	return g.laggingGuard.VerifyClient(chain)
}

// laggingNode simulates a follower whose copy of the cluster state catches up on the third read.
type laggingNode struct {
	*fakeNode
	reads   atomic.Int32
	catchUp func()
}

func (n *laggingNode) Replica() *control.Control {
	if n.reads.Add(1) == 3 {
		n.catchUp()
	}
	return n.fakeNode.Replica()
}

func TestFollowerWaitsForNewHook(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	state := h.node.Control()
	h.node.alone = state
	h.node.set(h.node.Status(), nil)
	h.handler.(*server).node = &laggingNode{fakeNode: h.node, catchUp: func() {
		hook := &api.Hook{Meta: api.Meta{ID: "new"}, HookSpec: api.HookSpec{Name: "shop", Stack: "shop"}, Secret: secret.New("right")}
		if err := state.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(hook) }); err != nil {
			t.Error(err)
		}
	}}
	// A manager can report a wrong secret only after it has found the webhook, so this error proves that the
	// lookup succeeded.
	status, _, body := h.call("POST", api.HookPath("new")+"?token=wrong", "")
	if status != http.StatusUnauthorized || !strings.Contains(body, "does not match the webhook's secret") {
		t.Errorf("got %d %s, want the secret to be checked", status, body)
	}
}
