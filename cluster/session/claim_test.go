package session

import (
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestClaimIsRenewed checks that a node receives the leader's renewed leadership claim without opening a new session.
func TestClaimIsRenewed(t *testing.T) {
	r := newRig(t, nil)
	var claim atomic.Value
	claim.Store("first")
	r.server.cfg.Claim = func() (uint64, []byte) { return 1, []byte(claim.Load().(string)) }
	heard := make(chan string, 10000)
	r.client.cfg.Follow = func(_ uint64, claim []byte) (bool, []byte) {
		heard <- string(claim)
		return true, nil
	}
	var sessions atomic.Int32
	r.client.cfg.Online = func(on bool) {
		if on {
			sessions.Add(1)
		}
	}
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1", Description: swarm.NodeDescription{Hostname: "host"}})
	background(t, r.client.Run)
	r.state(t, "the first state", func(*api.NodeState) bool { return true })
	if first := <-heard; first != "first" {
		t.Fatalf("the session began with claim %q", first)
	}
	claim.Store("second")
	if last := r.server.renewClaim([]byte("first")); string(last) != "second" {
		t.Errorf("sent %q", last)
	}
	for <-heard != "second" { // If the claim never arrives, this loop blocks until the test times out.
	}
	if n := sessions.Load(); n != 1 {
		t.Errorf("%d sessions", n)
	}
}
