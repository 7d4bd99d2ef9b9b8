package session

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestOldLeader covers a node that has a session with a leader that has been replaced. The node learns about
// the new leader and informs the old leader. The node must then stay with the new leader, even if it reaches
// the old leader again.
func TestOldLeader(t *testing.T) {
	const oldTerm, newTerm = 3, 1 << 40
	before, after := newRig(t, nil), newRig(t, nil)
	before.server.cfg.Claim = func() (uint64, []byte) { return oldTerm, nil }
	after.server.cfg.Claim = func() (uint64, []byte) { return newTerm, []byte("new") }
	cl := api.Clone(after.store.View().Cluster())
	cl.DataPathPort = 4791
	after.update(t, cl)
	told := make(chan []byte, 100)
	before.server.cfg.Replaced = func(by []byte) { told <- by }
	before.lead(t)
	after.lead(t)

	var (
		highest atomic.Uint64
		found   atomic.Pointer[rig] // found is the leader that the node's next lookup returns.
	)
	found.Store(before)
	before.client.cfg.Leader = func(context.Context) (Transport, string, error) {
		r := found.Load()
		return asNode{"n1", r.web.Client().Transport}, r.web.URL, nil
	}
	before.client.cfg.Follow = func(term uint64, _ []byte) (bool, []byte) {
		if term < highest.Load() {
			return false, []byte("new")
		}
		highest.Store(term)
		return true, nil
	}
	before.client.Hello(Hello{Addr: "192.0.2.1", Description: swarm.NodeDescription{Hostname: "host"}})
	background(t, before.client.Run)
	at := func(port uint32) func(*api.NodeState) bool {
		return func(s *api.NodeState) bool { return s.DataPathPort == port }
	}
	before.state(t, "the old leader's state", at(4790))

	highest.Store(newTerm) // Act as if the new leader had contacted the node.
	if by := <-told; !bytes.Equal(by, []byte("new")) {
		t.Errorf("the old leader was told of %q", by)
	}
	<-told // The node has tried the old leader again.
	if why := before.client.Refused(); !strings.Contains(why, before.web.Listener.Addr().String()) {
		t.Errorf("no session, because %q", why)
	}
	found.Store(after)
	after.eventually(t, "ready", nodeIs(swarm.NodeStateReady))
	before.state(t, "the new leader's state", at(4791))
	if why := before.client.Refused(); why != "" {
		t.Errorf("a session, but also %q", why)
	}
}
