package session

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// says sends a node's Hello message with the given tunnel addresses and keys, and waits until the leader has
// finished processing it.
func (w *ward) says(id string, t api.Tunnels) {
	w.t.Helper()
	if err := w.hello(w.t.Context(), id, usual, &Hello{DataPath: t.DataPath, Second: t.Second, WireGuard: t.WireGuard}); err != nil {
		w.t.Error(err)
	}
	synctest.Wait()
}

// peer returns the peer entry that other nodes receive for a node.
func (w *ward) peer(id string) api.Peer {
	w.t.Helper()
	n, _ := w.store.Node(id)
	var f leaderFrame
	if err := json.Unmarshal(peerItem(n).data, &f); err != nil {
		w.t.Fatal(err)
	}
	return *f.Peer
}

// has checks that other nodes receive exactly the tunnel addresses and keys that a node reported, with no
// conflict recorded.
func (w *ward) has(id string, want api.Tunnels) {
	w.t.Helper()
	synctest.Wait()
	if n, _ := w.store.Node(id); n.Tunnels() != want || w.peer(id).WireGuard != want.WireGuard || n.Status.Message != "" || n.Conflicts.Reported != (api.Tunnels{}) {
		w.t.Errorf("%s has %+v (%q, %+v), want %+v", id, n.Tunnels(), n.Status.Message, n.Conflicts, want)
	}
}

// waitsFor checks that a node shares no IP address or key with the node holder, and that the node's status
// message reports the conflict.
func (w *ward) waitsFor(id, holder string) {
	w.t.Helper()
	synctest.Wait()
	n, _ := w.store.Node(id)
	o, _ := w.store.Node(holder)
	told := n.Tunnels()
	told.WireGuard = w.peer(id).WireGuard
	if n.Conflicts.SharesAddress && len(told.WireGuard.All()) == 0 {
		// Sharing the IP address is allowed here. If the node has no WireGuard keys, its peers prefer the
		// holder of that address.
		told.DataPath = ""
	}
	for _, own := range identifiersIn(told) {
		for _, other := range identifiersIn(o.Tunnels()) {
			if own == other {
				w.t.Errorf("%s and %s both have %s", id, holder, own)
			}
		}
	}
	if !strings.Contains(n.Conflict(), "is also used by node "+holder) {
		w.t.Errorf("%s has status %+v, want a conflict with %s", id, n.Status, holder)
	}
	if n.WireGuard.Key == "" && n.Conflicts.Reported.WireGuard.Key != "" && n.WireGuard.Error == "" {
		w.t.Errorf("%s does not say which tasks it cannot run: %+v", id, n.Tunnels())
	}
}

func at(addr string) api.Tunnels { return api.Tunnels{DataPath: addr} }

func TestIdentifierOfAnotherNode(t *testing.T) {
	const key = "BQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
	six := api.Second{DataPath: netip.MustParseAddr("2001:db8::1")}
	own := api.Tunnels{DataPath: "192.0.2.1", Second: six, WireGuard: api.WireGuard{Key: key, Next: "next", Last: "last"}}
	keyed := func(w api.WireGuard) api.Tunnels { return api.Tunnels{DataPath: "192.0.2.2", WireGuard: w} }
	for name, same := range map[string]api.Tunnels{
		"address":             at("192.0.2.1"),
		"address, own key":    {DataPath: "192.0.2.1", WireGuard: api.WireGuard{Key: "own"}},
		"mapped address":      at("::ffff:192.0.2.1"),
		"second address":      {DataPath: "192.0.2.2", Second: six},
		"second as the first": at("2001:DB8:0::1"),
		"key":                 keyed(api.WireGuard{Key: key}),
		"key, spelled anew":   keyed(api.WireGuard{Key: strings.Replace(key, "A=", "B=", 1)}),
		"next key":            keyed(api.WireGuard{Key: "own", Last: "next"}),
		"last key":            keyed(api.WireGuard{Key: "own", Next: "last"}),
		"everything":          own,
	} {
		for _, ids := range [][2]string{{"w1", "w2"}, {"w2", "w1"}} {
			holder, other := ids[0], ids[1]
			t.Run(name+"/"+holder, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := watch(t, 2)
					w.says(holder, own)
					w.says(other, same)
					w.says(holder, own)
					w.has(holder, own)
					w.waitsFor(other, holder)
					if w.logs.FilterMessageSnippet("belongs to another node").Len() != 1 {
						t.Errorf("want one warning: %v", w.logs.All())
					}

					w.put(holder, swarm.NodeStateDown) // The holder is DOWN, so the other node may be its replacement.
					w.has(other, same)

					w.says(holder, own) // The holder comes back, so it was only restarted.
					w.has(holder, own)
					w.waitsFor(other, holder)

					w.remove(holder)
					w.has(other, same)
				})
			})
		}
	}
}

// TestJoinAgain checks that a machine that rejoins the cluster gets its IP address once its old node entry
// has missed its heartbeats. A third node that reports the same address must not take it away.
func TestJoinAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, addr := watch(t, 1), at("192.0.2.1")
		w.beating("m0", 0)
		w.says("w1", addr)
		for _, id := range []string{"new", "a third"} {
			time.Sleep(time.Second)
			w.put(id, swarm.NodeStateUnknown)
			// Joining the cluster stores the data path address in the same way.
			w.change(id, func(n *api.Node) { n.DataPath = addr.DataPath })
			w.says(id, addr)
			w.waitsFor(id, "w1")
			w.beating(id, 0)
		}
		time.Sleep(MaxMissedPeriods * defaultHeartbeat)
		w.has("new", addr)
		w.waitsFor("a third", "new")
	})
}

func TestSwapAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a, b := watch(t, 2), at("192.0.2.1"), at("192.0.2.2")
		for range 3 {
			w.says("w1", a)
			w.says("w2", b)
			w.has("w1", a)
			w.has("w2", b)
			a, b = b, a
		}
	})
}

// TestSameAddressAtOnce checks that if two nodes report the same IP address concurrently, exactly one node
// ends up with the address.
func TestSameAddressAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, addr := watch(t, 2), at("192.0.2.1")
		var both sync.WaitGroup
		for _, id := range []string{"w1", "w2"} {
			both.Go(func() { w.change(id, func(n *api.Node) { n.DataPath = addr.DataPath }) })
		}
		both.Wait()
		w.has("w1", addr)
		w.waitsFor("w2", "w1")
	})
}

// TestConflictUnderANewLeader checks that the order in which nodes claimed an IP address is stored, so that
// it does not depend on the clocks of successive leaders.
func TestConflictUnderANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, addr := watch(t, 2), at("192.0.2.1")
		w.says("w2", addr)
		v := w.store.View()
		n, _ := v.Nodes.Get("w1")
		n = api.Clone(n)
		for _, now := range []time.Time{time.Now().Add(-time.Hour), time.Now()} {
			if setTunnels(n, addr, newConflictResolver(w.store, w.log).others(v, "w1"), now) == "" {
				t.Errorf("at %s, w1 has %+v", now, n.Tunnels())
			}
		}
	})
}

// TestConflictsInAWireGuardNetwork checks that in a WireGuard network, nodes at different sites may have the
// same private IP address, and that a DOWN node keeps its address and keys.
func TestConflictsInAWireGuardNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 2)
		own := map[string]api.Tunnels{}
		for i, id := range []string{"w1", "w2"} {
			own[id] = api.Tunnels{DataPath: fmt.Sprint("198.19.0.", i+2), WireGuard: api.WireGuard{Key: id}}
			w.change(id, func(n *api.Node) { n.Underlay.Addr = netip.MustParseAddr(own[id].DataPath) })
			h := Hello{DataPath: own[id].DataPath, WireGuard: own[id].WireGuard, Endpoints: []netip.AddrPort{netip.MustParseAddrPort("192.168.1.11:2377")}}
			if err := w.hello(t.Context(), id, usual, &h); err != nil {
				t.Fatal(err)
			}
			w.has(id, own[id])
		}
		w.put("w2", swarm.NodeStateDown)
		w.says("w1", own["w2"])
		w.waitsFor("w1", "w2")
	})
}

// TestKeysRotate checks that no step of a WireGuard key rotation counts as a conflict, and that keys which
// are no longer used are removed from the index.
func TestKeysRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		for _, keys := range []api.WireGuard{{Key: "a"}, {Key: "a", Next: "b"}, {Key: "b", Last: "a"}, {Key: "b"}} {
			w.says("w1", api.Tunnels{WireGuard: keys})
			w.has("w1", api.Tunnels{WireGuard: keys})
		}
		w.remove("w1")
		synctest.Wait()
		if r := w.conflicts; len(r.nodes)+len(r.ofNode) > 0 {
			t.Errorf("the index has %v and %v", r.nodes, r.ofNode)
		}
	})
}

// TestSitesWithOnePrivateAddress checks that workers with the same private IP address behind different NATs
// can all run tasks, and that a network partition reschedules none of the tasks.
func TestSitesWithOnePrivateAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, workers := watch(t, 4), []string{"w1", "w2", "w3", "w4"}
		w.beating("m0", 0)
		for _, id := range workers {
			w.says(id, api.Tunnels{DataPath: "192.168.1.10", WireGuard: api.WireGuard{Key: id}})
		}
		time.Sleep(2 * MaxMissedPeriods * defaultHeartbeat)
		for _, id := range workers {
			n, _ := w.store.Node(id)
			if n.Status.State != swarm.NodeStateReady {
				t.Errorf("%s is %s", id, n.Status.State)
			}
			if n.DataPath == "" || n.Networkless != "" || !n.WireGuard.Works() {
				t.Errorf("%s cannot run all tasks: %+v, %q", id, n.Tunnels(), n.Networkless)
			}
			if p := w.peer(id); p.WireGuard.Works() != (id == "w1") {
				t.Errorf("peers have %+v of %s", p.WireGuard, id)
			}
		}
	})
}

// TestConflictIsWrittenOnce checks that a node that repeats a rejected address report causes no further store
// writes or log lines.
func TestConflictIsWrittenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, same := watch(t, 2), api.Tunnels{DataPath: "192.0.2.1", WireGuard: api.WireGuard{Key: "a"}}
		w.says("w1", same)
		w.says("w2", same)
		index, lines := w.store.View().Index, w.logs.Len()
		time.Sleep(time.Second)
		w.says("w2", same)
		w.says("w1", same)
		if now := w.store.View().Index; now != index || w.logs.Len() != lines {
			t.Errorf("%d more writes, and the log has %v", now-index, w.logs.All()[lines:])
		}
	})
}

// TestAllReportOneAddress checks that when all nodes report the same IP address, the cost of handling one
// node's change is linear in the number of nodes, not quadratic.
func TestAllReportOneAddress(t *testing.T) {
	cost := func(nodes int) float64 {
		s := store.New()
		if err := s.Update(t.Context(), func(tx *store.Tx) (err error) {
			for i := range nodes {
				err = errors.Join(err, tx.Put(&api.Node{Meta: api.Meta{ID: fmt.Sprint("w", i)}, DataPath: "192.0.2.1", Status: swarm.NodeStatus{State: swarm.NodeStateReady}}))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		r := newConflictResolver(s, zap.NewNop())
		return testing.AllocsPerRun(1, func() { // The warm-up run of AllocsPerRun resolves the conflicts and is not counted.
			for _, id := range r.outdated(r.affected([]store.Dirty{{ID: "w1"}})) {
				if err := r.resolve(t.Context(), id); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
	if few, many := cost(50), cost(200); many > 6*few {
		t.Errorf("%.0f allocations with 50 nodes, %.0f with 200", few, many)
	}
}
