package orchestrator

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func containers(prefix string) []api.Range {
	return []api.Range{{Prefix: netip.MustParsePrefix(prefix), Use: api.RangeContainers, Owner: "Docker network bridge"}}
}

// TestSubnetsAvoidRanges checks that no subnet of a network overlaps an IP range that a node uses, as long as
// another subnet is free. This applies to the network's first subnet and to subnets that are added later.
func TestSubnetsAvoidRanges(t *testing.T) {
	pool := netip.MustParsePrefix("10.0.0.0/22") // This pool holds 32 subnets with five usable IP addresses each.
	uses := []api.RangeUse{api.RangeContainers, api.RangeLink, api.RangeRoute}
	rapid.Check(t, func(t *rapid.T) {
		s := store.New()
		var inUse []api.Range
		for range rapid.IntRange(0, 6).Draw(t, "ranges") {
			base := pool.Addr().As4()
			base[2], base[3] = byte(rapid.IntRange(0, 3).Draw(t, "third")), byte(rapid.IntRange(0, 255).Draw(t, "fourth"))
			inUse = append(inUse, api.Range{
				Prefix: netip.PrefixFrom(netip.AddrFrom4(base), rapid.IntRange(25, 32).Draw(t, "length")).Masked(),
				Use:    rapid.SampledFrom(uses).Draw(t, "use"),
			})
		}
		if err := s.Update(t.Context(), func(tx *store.Tx) error {
			if err := tx.Put(&api.Cluster{Meta: api.Meta{ID: "cluster"}, DefaultAddrPool: []string{pool.String()}, SubnetSize: 29}); err != nil {
				return err
			}
			for i, r := range inUse {
				n := readyNode(fmt.Sprint("n", i))
				n.Ranges = []api.Range{r}
				if err := tx.Put(n); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		first, err := AllocateSubnet(s.View(), []netip.Prefix{pool})
		if err != nil {
			return // The nodes already use the whole address pool.
		}
		l := newLeases(zap.NewNop())
		l.begin(s.View())
		l.setNetwork(&api.Network{Meta: api.Meta{ID: "a"}, Subnets: []api.Subnet{first}})
		for range 12 {
			a, err := l.next("a")
			if err != nil {
				return
			}
			for _, r := range inUse {
				if r.Prefix.Overlaps(a.Masked()) {
					t.Fatalf("%s of subnet %s is in use: %v", a, a.Masked(), r)
				}
			}
		}
	})
}

// TestNetworkGetsOutOfTheWay covers a joining node whose own containers use IP addresses in the range of the
// ingress network. Running tasks must keep running. New tasks get IP addresses from another range, or from
// the conflicting range if no other addresses are free.
func TestNetworkGetsOutOfTheWay(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.pools("10.9.0.0/28")
		w.create(2, "v1", published)
		w.wait(time.Second)
		before := w.tasks(isRunning)
		w.setNode("n2", func(n *api.Node) { n.Ranges = containers("10.9.0.0/29") })
		w.wait(time.Second)
		w.scale(4)
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29", "10.9.0.8/29")
		old := netip.MustParsePrefix("10.9.0.0/29")
		in := 0
		for _, task := range w.tasks(isRunning) {
			if old.Contains(task.Networks[0].Addr.Addr()) {
				in++
			}
		}
		if n := len(w.tasks(isRunning)); n != 4 || in != 2 {
			t.Errorf("%d tasks run, %d of them in the way%s", n, in, w.dump())
		}
		for _, task := range before {
			if now, ok := w.store.View().Tasks.Get(task.ID); !ok || !isRunning(now) {
				t.Errorf("task %s was ended%s", task.ID, w.dump())
			}
		}
		w.scale(9)
		w.wait(2 * time.Second)
		if n := len(w.tasks(isRunning)); n != 9 {
			t.Errorf("%d tasks run, with addresses left%s", n, w.dump())
		}
	})
}

// TestChosenSubnetKeepsOffNode covers a network with a user-defined subnet that overlaps an IP range used by
// a node. No new tasks of that network may be placed on the node, and tasks that already run there must be
// kept.
func TestChosenSubnetKeepsOffNode(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.update(func(tx *store.Tx) error {
			n, _ := tx.Networks.Get("ingress")
			n = api.Clone(n)
			n.Spec.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.0.0.0/24"}}}
			return tx.Put(n)
		})
		w.create(2, "v1", published)
		w.wait(time.Second)
		w.setNode("n1", func(n *api.Node) { n.Ranges = containers("10.0.0.0/16") })
		w.wait(time.Minute)
		if n := len(w.tasks(isRunning)); n != 2 {
			t.Errorf("%d tasks run on, want 2%s", n, w.dump())
		}
		w.scale(3)
		w.wait(2 * time.Second)
		const why = "no suitable node (addresses in use on 1 node: network ingress has addresses of 10.0.0.0/16 (Docker network bridge) there)"
		waiting := w.tasks(func(t *api.Task) bool { return !isRunning(t) })
		if len(waiting) != 1 || waiting[0].Status.Err != why {
			t.Errorf("%+v", waiting)
		}
	})
}

// TestPoolsUsedUp checks that when the address pools are exhausted, the error lists the networks and node IP
// ranges that use the pools.
func TestPoolsUsedUp(t *testing.T) {
	w := stoppedWorld(t, 1)
	w.update(func(tx *store.Tx) error {
		return tx.Put(&api.Cluster{Meta: api.Meta{ID: "cluster"}, DefaultAddrPool: []string{"10.9.0.0/28"}, SubnetSize: 28})
	})
	w.setNode("n1", func(n *api.Node) { n.Ranges = containers("10.9.0.0/29") })
	pools := w.store.View().Cluster().Pools()
	_, err := AllocateSubnet(w.store.View(), pools)
	if err == nil || !strings.Contains(err.Error(), "hosts use 10.9.0.0/29 (Docker network bridge on node n1)") {
		t.Errorf("%v", err)
	}
	// A range that is this large is treated like a default route, so it does not block the pool.
	w.setNode("n1", func(n *api.Node) { n.Ranges = containers("10.0.0.0/8") })
	if s, err := AllocateSubnet(w.store.View(), pools); err != nil || s.Prefix != pools[0] {
		t.Errorf("%v, %v", s, err)
	}
}
