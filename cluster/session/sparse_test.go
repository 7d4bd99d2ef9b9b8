package session

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestOnlyNodeHasSparseHeartbeats checks that the leader's own session follows the size of the cluster.
func TestOnlyNodeHasSparseHeartbeats(t *testing.T) {
	r := newRig(t, map[string]Method{})
	r.server.cfg.Machine = api.Machine{Boot: "boot"}
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1:1", Machine: r.server.cfg.Machine})
	background(t, r.client.Run)
	r.state(t, "the node is connected", func(*api.NodeState) bool { return true })
	if got := r.server.heartbeatStep(); got != defaultHeartbeat {
		t.Errorf("the only node gets a heartbeat every %s", got)
	}
	r.update(t, &api.Node{Meta: api.Meta{ID: "n2"}, Addr: "192.0.2.2:1"})
	r.state(t, "the second node is known", func(s *api.NodeState) bool { return len(s.Peers) == 1 })
	if got := *r.server.all()[0].told.Load(); got != usual {
		t.Errorf("with a second node, the timing is %+v", got)
	}
}

func TestDeadlinesWithSparseHeartbeats(t *testing.T) {
	const probe = 2500 * time.Millisecond // how long gossip probes a host in the WireGuard network
	failed := time.Now()
	s := lastHeartbeat{last: failed, lost: failed, timing: timing{period: defaultHeartbeat, longer: underlayInterval, sparse: true}}
	if !(lastHeartbeat{last: failed, timing: s.timing}).isLate(defaultHeartbeat, late, failed.Add(probe)) {
		t.Error("a node that failed at the same time is not late when the first probe ends")
	}
	if got := s.deadline(defaultHeartbeat, late).Sub(failed); got != 3*time.Second {
		t.Errorf("without agreement, the node is DOWN after %s", got)
	}
	if got, want := s.leaderTimeout(), (timing{period: defaultHeartbeat}).leaderTimeout(); got != want {
		t.Errorf("the node waits %s for a silent leader, want %s", got, want)
	}
	s.sure = true
	if got := s.deadline(defaultHeartbeat, late).Sub(failed); got > probe {
		t.Errorf("the node is DOWN after %s, later than gossip's result", got)
	}
	s.downAfter = time.Minute
	if got := s.deadline(defaultHeartbeat, late).Sub(failed); got != time.Minute+time.Second/2 {
		t.Errorf("with a minimum of a minute, the node is DOWN after %s", got)
	}
}
