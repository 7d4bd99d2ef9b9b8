package certstore

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// node is a running Store with its leader.
type node struct {
	*Store

	mu           sync.Mutex
	leader       api.TLSCertificates // nil while the leader is unreachable
	served, kept api.TLSCertificates
	requests     int
}

func newNode(t *testing.T) *node {
	n := &node{}
	n.Store = New(Config{
		Changes: func(_ context.Context, have []string) (api.CertificateChanges, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			return api.CertificateChanges{Outdated: have, New: n.leader}, n.request()
		},
		Serve: func(_ context.Context, all api.TLSCertificates) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.served = all
			return nil
		},
		Changed: func(all api.TLSCertificates) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.kept = all
		},
		Log: zap.NewNop(),
	})
	go func() { _ = n.Run(t.Context(), nil) }()
	return n
}

func (n *node) setLeader(all api.TLSCertificates) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader = all
}

func (n *node) request() error {
	n.requests++
	if n.leader == nil {
		return errdefs.ErrUnavailable
	}
	return nil
}

func (n *node) expectLater(t *testing.T, served, kept api.TLSCertificates) {
	t.Helper()
	time.Sleep(2 * time.Hour)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !maps.Equal(n.served, served) || !maps.Equal(n.kept, kept) {
		t.Fatalf("served %v and kept %v, want %v and %v", n.served, n.kept, served, kept)
	}
}

var (
	first   = api.TLSCertificates{"a.test": {Chain: "first"}}
	renewed = api.TLSCertificates{"a.test": {Chain: "renewed"}}
)

func TestFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.setLeader(first)
		for _, version := range []string{first.Version(), api.CertificatesPending, first.Version()} {
			n.Set(&api.NodeState{CertificateVersion: version})
			n.expectLater(t, first, first)
		}
		if n.requests != 1 {
			t.Errorf("%d requests for one version", n.requests)
		}
		n.setLeader(nil)
		n.Set(&api.NodeState{CertificateVersion: renewed.Version()})
		n.expectLater(t, first, first)
		n.setLeader(renewed)
		n.expectLater(t, renewed, renewed)
		n.setLeader(api.TLSCertificates{})
		n.Set(&api.NodeState{CertificateVersion: n.leader.Version()})
		n.expectLater(t, nil, nil)
	})
}
