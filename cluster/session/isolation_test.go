package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// links simulates the connections between the leader and the other nodes in a heartbeat test.
type links struct {
	*ward
	stops map[string]func()
}

// connected returns a test cluster in which all nodes have been sending heartbeats for a while.
func connected(t *testing.T, others int) links {
	l := links{watch(t, others), map[string]func(){}}
	l.beating("m0", 0)
	for i := range others {
		id := fmt.Sprint("w", i+1)
		l.stops[id] = l.beating(id, time.Duration(i)*53*time.Millisecond)
	}
	l.after(10 * time.Second)
	return l
}

// cut stops the heartbeats of the given nodes and makes their hosts unreachable.
func (l links) cut(ids ...string) {
	for _, id := range ids {
		l.stops[id]()
	}
	l.lost(ids...)
	l.ready.Notify()
	synctest.Wait()
}

// found makes the given hosts reachable again. Their nodes still send no heartbeats.
func (l links) found(ids ...string) {
	l.lostSince(time.Time{}, ids...)
	l.ready.Notify()
	synctest.Wait()
}

// reconnect gives a node a new session.
func (l links) reconnect(id string) {
	l.t.Helper()
	if err := l.hello(l.t.Context(), id, usual, &Hello{}); err != nil {
		l.t.Fatal(err)
	}
	l.stops[id] = l.beating(id, 0)
	synctest.Wait()
}

func (l links) node(id string) *api.Node {
	synctest.Wait()
	n, _ := l.store.View().Nodes.Get(id)
	return n
}

func TestLeaderLosesItsNetwork(t *testing.T) {
	for _, tt := range []struct {
		workers []string
		outage  time.Duration
	}{
		{[]string{"w1", "w2"}, 2 * time.Second},
		{[]string{"w1", "w2"}, 14 * time.Second},
		{[]string{"w1", "w2", "w3", "w4"}, 2 * time.Second},
		{[]string{"w1", "w2", "w3", "w4"}, 2 * time.Minute},
	} {
		for _, gossipFirst := range []bool{true, false} {
			t.Run(fmt.Sprint(len(tt.workers), " workers for ", tt.outage, ", gossip first: ", gossipFirst), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := connected(t, len(tt.workers))
					l.cut(tt.workers...)
					l.after(tt.outage)
					if gossipFirst {
						l.found(tt.workers...)
						l.after(2 * time.Second)
					}
					for _, id := range tt.workers {
						l.reconnect(id)
						l.found(id)
						l.after(2 * time.Second)
					}
					l.after(time.Minute)
					for _, id := range tt.workers {
						if o := l.node(id).Outages; len(o.Ended) > 0 {
							t.Errorf("the leader's outage counts against %s: %+v", id, o)
						}
					}
				})
			})
		}
	}
}

func TestBothWorkersAreReallyLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 2)
		l.cut("w1", "w2")
		l.after(14 * time.Second)
		l.after(time.Second+time.Millisecond, "w1", "w2")
	})
}

func TestOneWorkerDoesNotReturnWithTheLeadersNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 3)
		l.cut("w1", "w2", "w3")
		l.after(time.Minute)
		l.found("w1", "w2")
		l.reconnect("w1")
		l.reconnect("w2")
		l.after(reconnectTime - time.Second)
		l.after(2*time.Second, "w3")
	})
}

func TestDownAfter(t *testing.T) {
	for _, tt := range []struct {
		setting  string
		hostLost bool
		want     time.Duration
	}{
		{"8s", true, 8 * time.Second},
		{"8s", false, 15 * time.Second},
		{"1m", true, time.Minute},
		{"1m", false, time.Minute},
	} {
		t.Run(fmt.Sprint(tt.setting, ", host lost: ", tt.hostLost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := connected(t, 3)
				c := &api.Cluster{Meta: api.Meta{ID: "cluster"}}
				c.Spec.Labels = map[string]string{api.DownAfterLabel: tt.setting}
				if err := l.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(c) }); err != nil {
					t.Fatal(err)
				}
				l.stops["w1"]()
				if tt.hostLost {
					l.cut("w1")
				}
				l.after(tt.want - time.Second)
				l.after(time.Second+time.Millisecond, "w1")
			})
		})
	}
}

func TestFlapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 3)
		outage := func() swarm.NodeState {
			l.cut("w1")
			time.Sleep(2 * time.Second)
			state := l.node("w1").Status.State
			l.found("w1")
			l.reconnect("w1")
			time.Sleep(time.Minute)
			return state
		}
		for i := range api.FlapOutages {
			if l.node("w1").Outages.Flapping {
				t.Fatalf("flapping after %d outages", i)
			}
			if state := outage(); state != swarm.NodeStateDown {
				t.Fatalf("%s during outage %d", state, i+1)
			}
		}
		// Together these outages last longer than the flapping window, so each outage must be counted even
		// though the node stays READY.
		for i := range 10 {
			if state := outage(); state != swarm.NodeStateReady || !l.node("w1").Outages.Flapping {
				t.Fatalf("%s during outage %d of a flapping node, with %+v", state, i+1, l.node("w1").Outages)
			}
		}
		time.Sleep(api.FlapWindow)
		if o := l.node("w1").Outages; o.Flapping || len(o.Ended) > 0 {
			t.Fatalf("after a quiet time: %+v", o)
		}
		if state := outage(); state != swarm.NodeStateDown {
			t.Errorf("%s during an outage after the quiet time", state)
		}
	})
}

// TestAFlappingNodeIsLost checks that a flapping node is eventually marked DOWN. The flapping record was
// stored by a previous leader.
func TestAFlappingNodeIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 3)
		l.change("w1", func(n *api.Node) { n.Outages = api.Outages{Ended: []time.Time{time.Now()}, Flapping: true} })
		l.cut("w1")
		l.after(14 * time.Second)
		l.after(time.Second+time.Millisecond, "w1")
	})
}

func TestRebootsAreNoOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 3)
		for range api.FlapOutages {
			l.cut("w1")
			time.Sleep(20 * time.Second)
			l.found("w1")
			l.restarted("w1", usual)
			l.reconnect("w1")
			time.Sleep(5 * time.Second)
		}
		if o := l.node("w1").Outages; len(o.Ended) > 0 {
			t.Errorf("reboots count: %+v", o)
		}
	})
}
