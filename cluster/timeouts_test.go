package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/link"
)

func TestPlanTimeouts(t *testing.T) {
	const ms = time.Millisecond
	links := func(id string) link.Link {
		return map[string]link.Link{"near": {RoundTrip: ms}, "far": {RoundTrip: 500 * ms}}[id]
	}
	lan := []raft.Server{{ID: "self"}, {ID: "near"}}
	mixed := []raft.Server{{ID: "self"}, {ID: "near"}, {ID: "far"}}
	for name, c := range map[string]struct {
		servers []raft.Server
		leader  raft.ServerID
		want    timeouts
	}{
		"LAN, leading":    {lan, "self", timeouts{600 * ms, 300 * ms, 300 * ms}},
		"LAN, following":  {lan, "near", timeouts{300 * ms, 300 * ms, 300 * ms}},
		"LAN, no leader":  {lan, "", timeouts{300 * ms, 300 * ms, 300 * ms}},
		"leading":         {mixed, "self", timeouts{600 * ms, 3300 * ms, 5700 * ms}},
		"the leader near": {mixed, "near", timeouts{300 * ms, 3300 * ms, 5700 * ms}},
		"the leader far":  {mixed, "far", timeouts{5700 * ms, 3300 * ms, 5700 * ms}},
		"no leader":       {mixed, "", timeouts{3300 * ms, 3300 * ms, 5700 * ms}},
	} {
		if got := planTimeouts(300*ms, c.servers, "self", c.leader, links); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// slowGroup starts a simulated raft group and then makes its links slow.
func slowGroup(t *testing.T, n int, of func(a, b string) link.Link) *simGroup {
	g := newSimGroup(t, n)
	g.links.Store(&of)
	time.Sleep(2 * linksEvery)
	g.net.Distance(func(from, to string) time.Duration { return of(from, to).RoundTrip / 2 })
	return g
}

func (g *simGroup) isolate(id string) {
	for _, other := range g.followers(id) {
		g.net.Cut(id, other)
		g.net.Cut(other, id)
	}
}

// keeps fails the test if the current leader loses leadership while f runs.
func (g *simGroup) keeps(t *testing.T, f func(leader string)) {
	t.Helper()
	leader, term := g.settle(t)
	_, changed := g.members[leader].lead.get()
	f(leader)
	select {
	case <-changed:
		t.Fatalf("%s has stopped leading", leader)
	default:
	}
	if s := g.members[leader].Stats(); s.State != "Leader" || s.Term != term {
		t.Fatalf("%s led in term %d, and is %s in term %d", leader, term, s.State, s.Term)
	}
}

func TestLeaderStaysOnSlowLinks(t *testing.T) {
	for _, roundTrip := range []time.Duration{50 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				g := slowGroup(t, 3, func(string, string) link.Link { return link.Link{RoundTrip: roundTrip} })
				g.net.Disturb(0.05, 0, roundTrip/10)
				g.keeps(t, func(leader string) {
					for i := range 30 {
						time.Sleep(10 * time.Second)
						g.members[leader].mustApply(t, fmt.Sprint(i))
					}
				})
				leader, _ := g.settle(t)
				g.isolate(leader)
				t.Logf("a lost leader is replaced after %s", g.await(t, leader))
			})
		})
	}
}

// TestLeaseIsReconfigured checks that a leader whose nearby follower fails keeps its leadership with the
// distant follower.
func TestLeaseIsReconfigured(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := slowGroup(t, 3, oneFar("n3"))
		g.keeps(t, func(leader string) {
			g.isolate("n2")
			time.Sleep(time.Minute)
			g.members[leader].mustApply(t, "x")
			if err := g.members[leader].SetSnapshots(Snapshots{Entries: 100, Retain: 1}); err != nil {
				t.Error(err)
			}
		})
	})
}

func oneFar(id string) func(a, b string) link.Link {
	return func(a, b string) link.Link {
		if a == id || b == id {
			return link.Link{RoundTrip: 500 * time.Millisecond}
		}
		return link.Link{}
	}
}

// TestNearManagersStayFast checks that nearby managers that form a majority elect a leader as fast as if
// there were no distant manager.
func TestNearManagersStayFast(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := slowGroup(t, 5, oneFar("n2"))
		leader, _ := g.settle(t)
		g.isolate(leader)
		if took := g.await(t, leader); took > 500*time.Millisecond {
			t.Errorf("another leads after %s", took)
		}
	})
}

// TestLeaderStaysWhilePathsAreReplaced checks that the leader keeps its leadership when the WireGuard network
// briefly loses all packets.
func TestLeaderStaysWhilePathsAreReplaced(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 500 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				g := slowGroup(t, 3, func(string, string) link.Link { return link.Link{RoundTrip: roundTrip, Underlay: true} })
				g.keeps(t, func(leader string) {
					for range 5 {
						g.isolate(leader)
						time.Sleep(1500*time.Millisecond + 3*roundTrip)
						g.net.Mend()
						time.Sleep(10 * time.Second)
					}
				})
				leader, _ := g.settle(t)
				g.isolate(leader)
				t.Logf("a lost leader is replaced after %s", g.await(t, leader))
			})
		})
	}
}
