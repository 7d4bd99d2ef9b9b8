package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/internal/test/sim"
)

// simGroup is a set of Raft members on a simulated network on which the members can probe each other.
type simGroup struct {
	net     *sim.Network
	members map[string]*member
	ends    map[string]*simEnd
	// links returns the quality of the link between two members. If it is nil, all links behave like a LAN.
	links atomic.Pointer[func(a, b string) link.Link]
}

// simEnd is the transport of one Raft member on the simulated network.
type simEnd struct {
	*sim.Transport
	misled atomic.Bool // If misled is set, the member wrongly believes that the processes of all other members have exited.

	requests requestLog
	// disturbHeartbeat, if set, is called before each heartbeat. It may delay the heartbeat, or make it fail.
	disturbHeartbeat atomic.Pointer[func() error]
}

func (e *simEnd) Streams(nodeID string) (open int, roundTrip time.Duration, ended <-chan struct{}) {
	if e.misled.Load() {
		return 0, 0, nil
	}
	return e.Transport.Streams(nodeID)
}

func (e *simEnd) Probe(ctx context.Context, nodeID string) (refused bool, err error) {
	if e.misled.Load() {
		return true, nil
	}
	return e.Transport.Probe(ctx, nodeID)
}

func newSimGroup(t *testing.T, n int) *simGroup {
	g := &simGroup{net: sim.NewNetwork(1), members: map[string]*member{}, ends: map[string]*simEnd{}}
	dir := t.TempDir()
	for i := range n {
		id, start := fmt.Sprint("n", i+1), Join
		if i == 0 {
			start = Bootstrap
		}
		g.ends[id] = &simEnd{Transport: g.net.Transport(id)}
		t.Cleanup(g.ends[id].Wait) // This cleanup runs after the member has stopped.
		g.members[id] = startMember(t, RaftConfig{
			Dir: filepath.Join(dir, id), Key: testKey(id), Start: start,
			Transport: func() (raft.Transport, error) { return g.ends[id], nil },
			Links: func(other string) link.Link {
				if of := g.links.Load(); of != nil {
					return (*of)(id, other)
				}
				return link.Link{}
			},
		})
		g.members["n1"].waitLeader(t)
		if i > 0 {
			if err := g.members["n1"].AddVoter(deadline(t), id); err != nil {
				t.Fatal(err)
			}
		}
	}
	g.settle(t)
	return g
}

// settle waits until all Raft members follow the same leader and have the same log index.
func (g *simGroup) settle(t *testing.T) (leader string, term uint64) {
	eventually(t, "all follow one leader", func() bool {
		seen := map[string]bool{}
		for _, m := range g.members {
			s := m.Stats()
			leader, term = s.LeaderID, s.Term
			seen[fmt.Sprint(leader, term, s.LastIndex)] = true
		}
		return len(seen) == 1 && leader != ""
	})
	return leader, term
}

func (g *simGroup) followers(leader string) (ids []string) {
	for _, id := range []string{"n1", "n2", "n3", "n4", "n5"} {
		if g.members[id] != nil && id != leader {
			ids = append(ids, id)
		}
	}
	return ids
}

// await waits until the remaining members have elected a new leader, and returns how long that took.
func (g *simGroup) await(t *testing.T, lost string) time.Duration {
	began := time.Now()
	eventually(t, "another leads", func() bool {
		for _, id := range g.followers(lost) {
			if _, self := g.members[id].Leader(); self {
				return true
			}
		}
		return false
	})
	return time.Since(began)
}

func TestLostLeaderIsReplacedEarly(t *testing.T) {
	for _, managers := range []int{3, 5} {
		for what, c := range map[string]struct {
			lose   func(g *simGroup, leader string)
			within time.Duration
		}{
			"killed": {func(g *simGroup, leader string) { _ = g.ends[leader].Close() }, 100 * time.Millisecond},
			"killed together with the follower whose turn is first": {func(g *simGroup, leader string) {
				if managers == 5 {
					_ = g.ends[g.followers(leader)[0]].Close()
				}
				_ = g.ends[leader].Close()
			}, 150 * time.Millisecond},
			"host lost": {func(g *simGroup, leader string) {
				for _, id := range g.followers(leader) {
					g.net.Cut(leader, id)
					g.net.Cut(id, leader)
				}
			}, 400 * time.Millisecond},
		} {
			t.Run(fmt.Sprint(managers, " managers, ", what), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					g := newSimGroup(t, managers)
					leader, _ := g.settle(t)
					c.lose(g, leader)
					if took := g.await(t, leader); took > c.within {
						t.Errorf("another leads after %s, want %s", took, c.within)
					}
				})
			})
		}
	}
}

// TestLeaderThatWorksStays checks that no election starts if a working leader only appears to be lost, or is
// unreachable only for a minority of the members.
func TestLeaderThatWorksStays(t *testing.T) {
	for what, disturb := range map[string]func(g *simGroup, leader, follower string){
		"one follower is cut off from the leader": func(g *simGroup, leader, follower string) {
			g.net.Cut(leader, follower)
			g.net.Cut(follower, leader)
		},
		"one follower receives nothing from the leader": func(g *simGroup, leader, follower string) {
			g.net.Cut(leader, follower)
		},
		"the leader is paused for a moment": func(g *simGroup, leader, _ string) {
			g.net.Pause(leader)
			time.Sleep(200 * time.Millisecond)
			g.net.Resume(leader)
		},
		"a short interruption of the leader's network": func(g *simGroup, leader, _ string) {
			for _, id := range g.followers(leader) {
				g.net.Cut(leader, id)
				g.net.Cut(id, leader)
			}
			time.Sleep(50 * time.Millisecond) // TCP retransmits 200 ms later.
			g.net.Mend()
		},
		"one follower believes that the leader was killed": func(g *simGroup, _, follower string) {
			g.ends[follower].misled.Store(true)
		},
		"a follower is killed": func(g *simGroup, _, follower string) {
			_ = g.ends[follower].Close()
		},
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				g := newSimGroup(t, 3)
				leader, term := g.settle(t)
				disturb(g, leader, g.followers(leader)[0])
				time.Sleep(5 * time.Second)
				other := g.followers(leader)[1]
				if s := g.members[other].Stats(); s.LeaderID != leader || s.Term != term {
					t.Errorf("%s led in term %d, and now %s leads in term %d", leader, term, s.LeaderID, s.Term)
				}
			})
		})
	}
}
