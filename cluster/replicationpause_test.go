package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/internal/test/sim"
)

func TestIdleLeaderSendsOnlyHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		leader, _ := g.settle(t)
		rest()
		sent := g.ends[leader].requests.record(2 * poll.Relaxed)
		for _, id := range g.followers(leader) {
			if n := len(sent.replications[id]); n != 2 {
				t.Errorf("%s has got %d requests besides heartbeats, want one at each of the two time limits", id, n)
			}
		}
	})
}

func TestNewEntryEndsReplicationPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		leader, _ := g.settle(t)
		var want []string
		// The entries arrive in each state of the replication: before, during and long after the beginning of a pause.
		for i := range 30 {
			time.Sleep(time.Duration(i) * 10 * time.Millisecond)
			want = append(want, fmt.Sprint(i))
			applied := time.After(150 * time.Millisecond) // Raft sends the commit index within 100 ms of simulated time.
			g.members[leader].mustApply(t, want[i])
			<-applied
			for id, m := range g.members {
				if got := m.machine.all(); !slices.Equal(got, want) {
					t.Fatalf("%s has applied %v, want %v", id, got, want)
				}
			}
		}
	})
}

// TestLeaderStaysWhileHeartbeatsStall checks that the leader uses its second connections while TCP retransmits the
// heartbeats to all followers.
func TestLeaderStaysWhileHeartbeatsStall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		g.keeps(t, func(leader string) {
			rest()
			g.ends[leader].disturbHeartbeat.Store(new(func() error {
				time.Sleep(1400 * time.Millisecond) // This is how long three losses in a row take.
				return nil
			}))
			time.Sleep(10 * time.Second)
			g.ends[leader].disturbHeartbeat.Store(nil)
			time.Sleep(2 * time.Second)
		})
	})
}

// TestFailedHeartbeatEndsReplicationPause checks that a follower whose connection was reset gets the commit index. A
// follower that has restarted applies nothing without it.
func TestFailedHeartbeatEndsReplicationPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		leader, _ := g.settle(t)
		rest()
		g.ends[leader].disturbHeartbeat.Store(new(func() error { return sim.ErrReset }))
		sent := g.ends[leader].requests.record(50 * time.Millisecond)
		for _, id := range g.followers(leader) {
			if len(sent.replications[id]) == 0 {
				t.Errorf("%s has not got the commit index", id)
			}
		}
	})
}

func TestReplicationOverSlowLinkDoesNotPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := slowGroup(t, 3, func(string, string) link.Link { return link.Link{RoundTrip: 30 * time.Millisecond} })
		leader, _ := g.settle(t)
		rest()
		sent := g.ends[leader].requests.record(time.Second)
		for _, id := range g.followers(leader) {
			if len(sent.replications[id]) == 0 {
				t.Errorf("the replication to %s has paused", id)
			}
		}
	})
}
