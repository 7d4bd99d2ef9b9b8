package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// requests holds the times of a member's AppendEntries requests, by follower.
type requests struct {
	heartbeats, replications map[string][]time.Time
}

// requestLog records a member's requests.
type requestLog struct {
	mu      sync.Mutex
	current *requests // current is nil unless record is running.
}

// AppendEntries implements raft.Transport.
func (e *simEnd) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	e.requests.add(string(id), req)
	if disturb := e.disturbHeartbeat.Load(); disturb != nil && isHeartbeat(req) {
		if err := (*disturb)(); err != nil {
			return err
		}
	}
	return e.Transport.AppendEntries(id, at, req, resp)
}

func (l *requestLog) add(follower string, req *raft.AppendEntriesRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil {
		return
	}
	times := l.current.replications
	if isHeartbeat(req) {
		times = l.current.heartbeats
	}
	times[follower] = append(times[follower], time.Now())
}

// record returns the requests of the next period.
func (l *requestLog) record(period time.Duration) requests {
	sent := requests{map[string][]time.Time{}, map[string][]time.Time{}}
	l.mu.Lock()
	l.current = &sent
	l.mu.Unlock()
	time.Sleep(period)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = nil
	return sent
}

// rest waits until a group has been idle for a while, and returns between two heartbeats. The time limit of the
// replication pauses is then several seconds away.
func rest() {
	time.Sleep(poll.Delay(poll.Relaxed) + time.Second + 25*time.Millisecond)
}

func TestHeartbeatsAreSentTogether(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		for range 2 {
			leader, _ := g.settle(t)
			rest()
			var want []time.Time
			for i := range 20 {
				want = append(want, time.Now().Truncate(time.Second).Add(time.Duration(i+1)*50*time.Millisecond))
			}
			heartbeats := g.ends[leader].requests.record(time.Second).heartbeats
			for _, id := range g.followers(leader) {
				if !slices.EqualFunc(heartbeats[id], want, time.Time.Equal) {
					t.Errorf("%s has sent heartbeats to %s at %v, want %v", leader, id, heartbeats[id], want)
				}
			}
			if err := g.members[leader].TransferLeadership(deadline(t), ""); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestFormerLeaderHasFollowerTimeout checks that the leader's long heartbeat timeout is gone when raft starts the
// timer of a follower. Otherwise a former leader would begin the next election late.
func TestFormerLeaderHasFollowerTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newSimGroup(t, 3)
		leader, _ := g.settle(t)
		h, err := g.members[leader].begin()
		if err != nil {
			t.Fatal(err)
		}
		timeout := make(chan time.Duration, 1)
		var once sync.Once
		h.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if state, ok := o.Data.(raft.RaftState); ok && state == raft.Follower {
				once.Do(func() { timeout <- h.ReloadableConfig().HeartbeatTimeout })
			}
			return false
		}))
		g.isolate(leader)
		if got, want := <-timeout, g.members[leader].cfg.ElectionTimeout; got != want {
			t.Errorf("the former leader waits %s for a leader, want %s", got, want)
		}
	})
}
