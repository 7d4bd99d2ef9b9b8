package session

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// says sends a node's Hello, and waits for all that follows from it.
func (w *ward) says(id string, t api.Tunnels) {
	w.t.Helper()
	if err := w.hello(w.t.Context(), id, usual, &Hello{DataPath: t.DataPath, Second: t.Second, WireGuard: t.WireGuard}); err != nil {
		w.t.Error(err)
	}
	synctest.Wait()
}

// has checks that a node's peers are told exactly what it reported.
func (w *ward) has(id string, want api.Tunnels) {
	w.t.Helper()
	synctest.Wait()
	if n, _ := w.store.Node(id); n.Tunnels() != want || n.Status.Message != "" || n.Conflicts.Reported != (api.Tunnels{}) {
		w.t.Errorf("%s has %+v (%q, %+v), want %+v", id, n.Tunnels(), n.Status.Message, n.Conflicts, want)
	}
}

// waitsFor checks that a node has nothing of the holder's, and that its status names that.
func (w *ward) waitsFor(id, holder string) {
	w.t.Helper()
	synctest.Wait()
	n, _ := w.store.Node(id)
	o, _ := w.store.Node(holder)
	for _, own := range identifiersIn(n.Tunnels()) {
		for _, other := range identifiersIn(o.Tunnels()) {
			if own == other {
				w.t.Errorf("%s and %s both have %s", id, holder, own)
			}
		}
	}
	if !strings.Contains(n.Conflict(), "is that of node "+holder) {
		w.t.Errorf("%s has status %+v, want a conflict with %s", id, n.Status, holder)
	}
	if (n.DataPath == "") != (n.Networkless != "") || n.WireGuard.Key == "" && n.Conflicts.Reported.WireGuard.Key != "" && n.WireGuard.Error == "" {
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
					if w.logs.FilterMessageSnippet("of another node").Len() != 1 {
						t.Errorf("want one warning: %v", w.logs.All())
					}

					w.put(holder, swarm.NodeStateDown) // it may have been replaced
					w.has(other, same)

					w.says(holder, own) // it was only restarted
					w.has(holder, own)
					w.waitsFor(other, holder)

					w.remove(holder)
					w.has(other, same)
				})
			})
		}
	}
}

// TestJoinAgain: a machine gets its address when its old entry has missed its heartbeats, and keeps it from a third.
func TestJoinAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, addr := watch(t, 1), at("192.0.2.1")
		w.beating("m0", 0)
		w.says("w1", addr)
		for _, id := range []string{"new", "a third"} {
			time.Sleep(time.Second)
			w.put(id, swarm.NodeStateUnknown)
			w.change(id, func(n *api.Node) { n.DataPath = addr.DataPath }) // as joining does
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

// TestSameAddressAtOnce: Hellos that did not see each other end with one holder.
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

// TestConflictUnderANewLeader: the order is stored, and does not depend on the leaders' clocks.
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

// TestConflictsInAWireGuardNetwork: sites may have the same private addresses, and a node that is DOWN keeps what it has.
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

// TestKeysRotate: no step is a conflict, and the index forgets keys that are gone.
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

// TestManyJoinAgain: old entries that look like a partition do not keep their machines waiting. Other nodes stay READY.
func TestManyJoinAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 4)
		w.beating("m0", 0)
		addr := func(i int) api.Tunnels { return at(fmt.Sprint("192.0.2.", i+1)) }
		for i := range 4 {
			w.says(fmt.Sprint("w", i+1), addr(i))
		}
		w.put("new", swarm.NodeStateUnknown)
		w.says("new", addr(0))
		w.beating("new", 0)
		time.Sleep(2 * MaxMissedPeriods * defaultHeartbeat)
		w.has("new", addr(0))
		if n, _ := w.store.Node("w2"); n.Status.State != swarm.NodeStateReady {
			t.Errorf("w2 is %s", n.Status.State)
		}
	})
}
