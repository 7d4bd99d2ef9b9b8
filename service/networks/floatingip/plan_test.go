package floatingip

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
)

type nodes map[string]*api.Node

func (n nodes) Get(id string) (*api.Node, bool) { o, ok := n[id]; return o, ok }

func (n nodes) All() iter.Seq[*api.Node] {
	return func(yield func(*api.Node) bool) {
		for _, id := range slices.Sorted(maps.Keys(n)) {
			if !yield(n[id]) {
				return
			}
		}
	}
}

// host returns a node that is READY and has an IP address in 192.0.2.0/24.
func host(id string) *api.Node {
	n := &api.Node{Meta: api.Meta{ID: id}}
	n.Status.State = swarm.NodeStateReady
	n.Spec.Availability = swarm.NodeAvailabilityActive
	n.HostAddrs = []api.HostAddr{{Interface: "eth0", Addr: netip.MustParsePrefix("192.0.2.1/24")}}
	return n
}

func addresses(t rapid.TB, text string) []api.FloatingAddress {
	t.Helper()
	all, err := api.ParseFloatingAddresses(text)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// show formats the assignments of floating IPs to nodes as "10=a 11=b", using the last byte of each IP address.
func show(holders []api.AddressHolder) (text string) {
	for i, h := range holders {
		if i > 0 {
			text += " "
		}
		text += fmt.Sprintf("%d=%s", h.Addr.Addr().As4()[3], h.NodeID)
	}
	return text
}

func TestPlan(t *testing.T) {
	all := nodes{"a": host("a"), "b": host("b"), "c": host("c")}
	two := addresses(t, "192.0.2.10/24;192.0.2.11/24")
	var now []api.AddressHolder
	step := func(why, want string) {
		t.Helper()
		now = Plan(two, now, all, "")
		if got := show(now); got != want {
			t.Errorf("%s: %s, want %s", why, got, want)
		}
	}
	change := func(id string, f func(*api.Node)) {
		n := api.Clone(all[id])
		f(n)
		all[id] = n
	}
	state := func(s swarm.NodeState) func(*api.Node) { return func(n *api.Node) { n.Status.State = s } }
	availability := func(a swarm.NodeAvailability) func(*api.Node) {
		return func(n *api.Node) { n.Spec.Availability = a }
	}

	step("spread at first", "10=a 11=b")
	change("a", state(swarm.NodeStateDown))
	step("the holder is lost", "10=c 11=b")
	change("a", state(swarm.NodeStateReady))
	step("it returns", "10=c 11=b")
	change("c", func(n *api.Node) { n.HostAddrs = nil })
	step("a new leader knows nothing of the holder", "10=c 11=b")
	change("c", func(n *api.Node) { n.HeldAddrs = []api.HeldAddr{{Problem: "no interface"}} })
	step("it is in no subnet any more", "10=a 11=b")
	all["c"] = host("c")
	change("a", state(swarm.NodeStateDown))
	step("the new holder is lost", "10=c 11=b")
	all["a"] = host("a")
	change("c", availability(swarm.NodeAvailabilityPause))
	step("a paused holder", "10=c 11=b")
	change("c", availability(swarm.NodeAvailabilityDrain))
	step("a drained holder", "10=a 11=b")
	change("a", availability(swarm.NodeAvailabilityDrain))
	change("b", availability(swarm.NodeAvailabilityDrain))
	step("all are drained", "10=a 11=b")
	for id := range all {
		change(id, state(swarm.NodeStateDown))
	}
	step("all are down", "10=a 11=b")
	change("b", state(swarm.NodeStateReady))
	step("one is back, although drained", "10=b 11=b")
	delete(all, "b")
	step("it is removed", "")

	all = nodes{"a": host("a"), "b": host("b")}
	if got := show(Plan(two, nil, all, "a")); got != "10=b 11=a" {
		t.Errorf("a leads: %s", got)
	}

	all = nodes{"a": host("a"), "b": host("b"), "old": host("old")}
	all["old"].HostAddrs = nil // Nodes that run an earlier release do not report their IP addresses.
	two = addresses(t, "192.0.2.10/24,constraint=node.labels.edge==true;192.0.2.11/24,constraint=node.id==old")
	step("no node may", "")
	change("b", func(n *api.Node) { n.Spec.Labels = map[string]string{"edge": "true"} })
	step("one may", "10=b")
	change("b", func(n *api.Node) { n.Spec.Labels = nil })
	step("not any more", "")
}

// TestPlanMovesOnlyIfNeeded changes nodes at random and checks that floating IPs move only when necessary.
func TestPlanMovesOnlyIfNeeded(t *testing.T) {
	wanted := addresses(t, "192.0.2.10/24;192.0.2.11/24;192.0.2.12/24;198.51.100.10/24")
	rapid.Check(t, func(t *rapid.T) {
		all, now := nodes{}, []api.AddressHolder(nil)
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			id := rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "node")
			n := host(id)
			n.Status.State = rapid.SampledFrom([]swarm.NodeState{swarm.NodeStateReady, swarm.NodeStateReady, swarm.NodeStateDown}).Draw(t, "state")
			n.Spec.Availability = rapid.SampledFrom([]swarm.NodeAvailability{swarm.NodeAvailabilityActive, swarm.NodeAvailabilityDrain}).Draw(t, "availability")
			if rapid.Bool().Draw(t, "two subnets") {
				n.HostAddrs = append(n.HostAddrs, api.HostAddr{Interface: "eth1", Addr: netip.MustParsePrefix("198.51.100.1/24")})
			}
			all[id] = n
			if rapid.IntRange(0, 4).Draw(t, "removed") == 0 {
				delete(all, id)
			}
			next := Plan(wanted, now, all, "a")
			checkPlan(t, wanted, all, now, next)
			if again := Plan(wanted, next, all, "a"); !slices.EqualFunc(again, next, sameHolder) {
				t.Fatalf("a second plan differs: %v, then %v", next, again)
			}
			now = next
		}
	})
}

func checkPlan(t *rapid.T, wanted []api.FloatingAddress, all nodes, was, is []api.AddressHolder) {
	before, after := byAddress(t, was), byAddress(t, is)
	for _, w := range wanted {
		a := newAddress(w, all)
		fit := func(id string) int {
			if n := all[id]; n != nil {
				return a.fitness(n)
			}
			return unfit
		}
		old, now := before[w.Prefix.Addr()], after[w.Prefix.Addr()]
		if old != now && old != "" && fit(old) < drained {
			t.Fatalf("%s moved from %s, which is fit, to %q", w, old, now)
		}
		for id := range all {
			if fit(id) < min(fit(now), drained) || fit(id) != unfit && fit(now) == unfit {
				t.Fatalf("%s is with %q, although %s is better", w, now, id)
			}
		}
	}
}

// byAddress returns the node that holds each floating IP. It fails the test if two nodes hold the same IP.
func byAddress(t *rapid.T, holders []api.AddressHolder) map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for _, h := range holders {
		if out[h.Addr.Addr()] != "" {
			t.Fatalf("%s has two holders: %v", h.Addr, holders)
		}
		out[h.Addr.Addr()] = h.NodeID
	}
	return out
}
