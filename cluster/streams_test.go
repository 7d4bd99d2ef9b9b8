package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

// TestStreamsAndProbes checks what a follower observes of its leader while the leader runs and after it has stopped.
func TestStreamsAndProbes(t *testing.T) {
	home := newAuthority(t, "c1")
	ctx, end := context.WithCancel(t.Context())
	leader := NewPort(PortConfig{Addr: "127.0.0.1:0", Credentials: home.issue("leader", ca.RoleManager, time.Now())})
	ended := make(chan error, 1)
	go func() { ended <- leader.Run(ctx) }()
	<-leader.Ready()
	follower := startPort(t, PortConfig{Credentials: home.issue("follower", ca.RoleManager, time.Now())})
	open := func(p *Port) raft.Transport {
		transport, err := p.RaftTransport(func(nodeID string) (string, error) {
			switch nodeID {
			case "leader":
				return leader.Addr().String(), nil
			case "follower":
				return follower.Addr().String(), nil
			}
			return "", errors.New("unknown")
		})()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = closeTransport(transport) })
		return transport
	}
	sends, receives := open(leader), open(follower)
	sees := receives.(Prober)

	go func() { // a heartbeat needs an answer
		rpc := <-receives.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	}()
	if err := sends.AppendEntries("follower", "follower", &raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesResponse{}); err != nil {
		t.Fatal(err)
	}
	streams, roundTrip, changed := sees.Streams("leader")
	if streams != 1 || roundTrip <= 0 || roundTrip > time.Minute {
		t.Errorf("%d streams with a round trip of %s", streams, roundTrip)
	}
	if refused, err := sees.Probe(t.Context(), "leader"); refused || err != nil {
		t.Errorf("the port is open, but a probe returns %v, %v", refused, err)
	}

	end()
	if err := errors.Join(<-ended, closeTransport(sends)); err != nil {
		t.Fatal(err)
	}
	<-changed
	if streams, _, _ := sees.Streams("leader"); streams != 0 {
		t.Errorf("%d streams after its end", streams)
	}
	if refused, err := sees.Probe(t.Context(), "leader"); !refused || err != nil {
		t.Errorf("the port is closed, but a probe returns %v, %v", refused, err)
	}
	if _, err := sees.Probe(t.Context(), "nobody"); err == nil {
		t.Error("a probe of an unknown manager succeeds")
	}
}
