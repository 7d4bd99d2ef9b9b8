package orchestrator

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// pools sets the cluster's address pools, divided into subnets of five usable IP addresses. The ingress
// network gets the first subnet.
func (w *world) pools(cidrs ...string) {
	w.t.Helper()
	w.update(func(tx *store.Tx) error {
		c := api.Clone(tx.Cluster())
		c.DefaultAddrPool, c.SubnetSize = cidrs, 29
		if err := tx.Put(c); err != nil {
			return err
		}
		n, _ := tx.Networks.Get("ingress")
		n = api.Clone(n)
		p := netip.PrefixFrom(c.Pools()[0].Addr(), 29)
		n.Subnets = []api.Subnet{{Prefix: p, Gateway: p.Addr().Next()}}
		return tx.Put(n)
	})
}

func (w *world) subnets(id string) (out []string) {
	n, _ := w.store.View().Networks.Get(id)
	for _, s := range n.Subnets {
		out = append(out, s.Prefix.String())
	}
	return out
}

func (w *world) expectSubnets(want ...string) {
	w.t.Helper()
	if got := w.subnets("ingress"); fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Fatalf("the network has %v, want %v%s", got, want, w.dump())
	}
}

// TestNetworkGrows checks that a network gets an additional subnet when it has no free IP address for a task,
// until the address pools are exhausted.
func TestNetworkGrows(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.pools("10.9.0.0/28", "10.7.0.0/28")
		w.update(func(tx *store.Tx) error { // another network uses this subnet
			return tx.Put(&api.Network{Meta: api.Meta{ID: "other"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.7.0.0/29")}}})
		})
		w.setNode("n1", func(n *api.Node) { n.Addr, n.DataPath = "10.66.0.1:2377", "10.66.0.1" })
		w.create(4, "v1", published)
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29")
		w.scale(11)
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29", "10.9.0.8/29", "10.7.0.8/29")
		if n := len(w.tasks(isRunning)); n != 11 {
			t.Fatalf("%d tasks run%s", n, w.dump())
		}
		if c := w.store.View().Cluster(); c.LastSubnet.String() != "10.7.0.8/29" || c.Since == 0 {
			t.Errorf("the cluster knows of %s, and updates from %d", c.LastSubnet, c.Since)
		}
		w.scale(20)
		w.wait(time.Second)
		says := "all 15 addresses of 10.9.0.0/29, 10.9.0.8/29, 10.7.0.8/29 are in use"
		for _, task := range w.tasks(nil) {
			why := task.Status.Err
			if task.Slot > 14 && (!strings.Contains(why, says) || !strings.Contains(why, `network "ingress"`) ||
				!strings.Contains(why, "pools (10.9.0.0/28, 10.7.0.0/28) have no free subnet of size 29 left")) {
				t.Errorf("slot %d: %s", task.Slot, why)
			}
		}
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindNetwork, "other") })
		w.wait(2 * time.Second)
		w.expectSubnets("10.9.0.0/29", "10.9.0.8/29", "10.7.0.8/29", "10.7.0.0/29")
		if n := len(w.tasks(isRunning)); n != 19 { // the service's virtual IP takes the remaining address
			t.Errorf("%d tasks run%s", n, w.dump())
		}
		w.scale(1)
		w.wait(time.Minute)
		w.expectQuiet()
	})
}

// TestChosenSubnetDoesNotGrow checks that a network whose subnet was specified by the user gets no additional
// subnets.
func TestChosenSubnetDoesNotGrow(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.pools("10.9.0.0/16")
		w.update(func(tx *store.Tx) error {
			n, _ := tx.Networks.Get("ingress")
			n = api.Clone(n)
			n.Spec.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.9.0.0/29"}}}
			return tx.Put(n)
		})
		w.create(6, "v1", published)
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29")
		waiting := w.tasks(func(t *api.Task) bool { return !isRunning(t) })
		if len(waiting) != 2 || !strings.HasPrefix(waiting[0].Status.Err, `allocate address: network "ingress" has no free address: all 5 addresses of 10.9.0.0/29 are in use`) ||
			!strings.Contains(waiting[0].Status.Err, "its subnet was set explicitly, so no subnet is added automatically: create a network with a larger subnet (--subnet), and move the services to it") ||
			strings.Contains(waiting[0].Status.Err, "pools") {
			t.Errorf("%+v", waiting)
		}
	})
}

// TestVirtualAddressOfANewSubnet checks that a network also gets an additional subnet when a service needs a
// virtual IP.
func TestVirtualAddressOfANewSubnet(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.pools("10.9.0.0/16")
		w.update(func(tx *store.Tx) error {
			for i := range 5 {
				if err := tx.Put(&api.ContainerAttachment{Meta: api.Meta{ID: fmt.Sprint("g", i)}, NodeID: "n1", NetworkID: "ingress"}); err != nil {
					return err
				}
			}
			return nil
		})
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29")
		w.create(1, "v1", published)
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29", "10.9.0.8/29")
		if vip := w.service().Endpoint.VirtualIPs[0].Addr; vip != "10.9.0.10/29" {
			t.Errorf("virtual address %s", vip)
		}
		w.update(func(tx *store.Tx) error {
			for i := range 4 {
				if err := tx.Put(&api.ContainerAttachment{Meta: api.Meta{ID: fmt.Sprint("h", i)}, NodeID: "n1", NetworkID: "ingress"}); err != nil {
					return err
				}
			}
			return nil
		})
		w.wait(time.Second)
		w.expectSubnets("10.9.0.0/29", "10.9.0.8/29", "10.9.0.16/29")
		for g := range w.store.View().ContainerAttachments.All() {
			if !g.Addr.IsValid() {
				t.Errorf("%s has no address: %s", g.ID, g.Err)
			}
		}
	})
}

// TestGrounds checks that an encrypted network gets additional subnets only near its first subnet, and that
// no subnet contains a node's IP address.
func TestGrounds(t *testing.T) {
	w := stoppedWorld(t, 1)
	w.update(func(tx *store.Tx) error {
		return tx.Put(&api.Cluster{Meta: api.Meta{ID: "cluster"}, DefaultAddrPool: []string{"10.0.0.0/8", "172.16.0.0/26"}, SubnetSize: 28})
	})
	w.setNode("n1", func(n *api.Node) { n.Addr, n.DataPath = "10.0.1.3:2377", "10.0.1.20" })
	pools := w.store.View().Cluster().Pools()
	for first, want := range map[string]string{"10.7.9.16/28": "[10.7.0.0/20]", "172.16.0.16/28": "[172.16.0.0/26]", "192.168.0.0/28": "[]"} {
		n := &api.Network{Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix(first)}, {Prefix: netip.MustParsePrefix("10.9.0.0/28")}}}
		if got := fmt.Sprint(n.GrowthRanges(pools)); got != "[10.0.0.0/8 172.16.0.0/26]" {
			t.Errorf("%s grows in %s", first, got)
		}
		n.Spec.DriverConfiguration = &swarm.Driver{Options: map[string]string{api.OptionEncrypted: ""}}
		if got := fmt.Sprint(n.GrowthRanges(pools)); got != want {
			t.Errorf("encrypted, %s grows in %s, want %s", first, got, want)
		}
	}
	if s, err := AllocateSubnet(w.store.View(), pools); err != nil || s.Prefix.String() != "10.0.1.32/28" {
		t.Errorf("%v, %v", s, err)
	}
}

// growing returns an IP address allocator for networks with the given first subnets. Networks whose names
// start with "e" are encrypted.
func growing(t *testing.T, pool string, size uint32, first map[string]string) *leases {
	t.Helper()
	s := store.New()
	l := newLeases(zap.NewNop())
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		for id, subnet := range first {
			p := netip.MustParsePrefix(subnet)
			n := &api.Network{Meta: api.Meta{ID: id}, Subnets: []api.Subnet{{Prefix: p, Gateway: p.Addr().Next()}}}
			if id[0] == 'e' {
				n.Spec.DriverConfiguration = &swarm.Driver{Options: map[string]string{api.OptionEncrypted: ""}}
			}
			l.setNetwork(n)
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		node := readyNode("n1")
		node.DataPath = "10.3.0.1"
		return errors.Join(tx.Put(node), tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, DefaultAddrPool: []string{pool}, SubnetSize: size}))
	}); err != nil {
		t.Fatal(err)
	}
	l.begin(s.View())
	return l
}

// drain allocates up to limit IP addresses of a network.
func drain(l *leases, id string, limit int) (given int, err error) {
	for ; given < limit; given++ {
		if _, err = l.next(id); err != nil {
			return given, err
		}
	}
	return given, nil
}

// TestNetworkGrowsToAMillion checks that a network needs only a few subnets for a million IP addresses,
// leaves room for the subnets of encrypted networks, and avoids the nodes' IP addresses.
func TestNetworkGrowsToAMillion(t *testing.T) {
	l := growing(t, "10.0.0.0/8", 24, map[string]string{"ingress": "10.0.0.0/24", "encrypted": "10.0.1.0/24"})
	if given, err := drain(l, "ingress", 1_000_000); err != nil {
		t.Fatalf("%v after %d addresses", err, given)
	}
	subnets := l.pools["ingress"].Subnets()
	total := 0
	for _, p := range subnets {
		total += 1 << (32 - p.Bits())
		if p.Overlaps(netip.MustParsePrefix("10.3.0.0/16")) {
			t.Errorf("%s is near a node", p)
		}
	}
	if len(subnets) > 44 || total > 1_250_000 {
		t.Errorf("%d addresses in %d subnets: %v", total, len(subnets), subnets)
	}
	given, err := drain(l, "encrypted", 100_000)
	if given < 65_000 || !strings.Contains(err.Error(), "an encrypted network can only add subnets near its first subnet") {
		t.Errorf("the encrypted network has %d addresses: %v", given, err)
	}
}

// TestNetworksSharePools checks that one network can use up all address pools, but gets smaller subnets as
// the free space in the pools shrinks.
func TestNetworksSharePools(t *testing.T) {
	l := growing(t, "10.9.0.0/20", 27, map[string]string{"a": "10.9.0.0/27", "b": "10.9.0.32/27"})
	size := 4096
	for {
		before := len(l.pools["a"].Subnets())
		if _, err := l.next("a"); err != nil {
			break
		}
		subnets := l.pools["a"].Subnets()
		if len(subnets) == before {
			continue
		}
		left := 4096 - 32
		for _, p := range subnets[:before] {
			left -= 1 << (32 - p.Bits())
		}
		if size = 1 << (32 - subnets[before].Bits()); size > max(32, left/4) {
			t.Errorf("%s was added with %d addresses left", subnets[before], left)
		}
	}
	if size != 32 {
		t.Errorf("the last subnet had %d addresses", size)
	}
	if _, err := drain(l, "b", 30); !errdefs.IsResourceExhausted(err) {
		t.Errorf("the pools have some left: %v", err)
	}
	all := 0
	for _, p := range l.pools["a"].Subnets() {
		all += 1 << (32 - p.Bits())
	}
	if all != 4096-32 {
		t.Errorf("the network has %d addresses", all)
	}
}

// TestMostSubnets checks the error for a network that has reached the maximum number of subnets.
func TestMostSubnets(t *testing.T) {
	l := growing(t, "10.0.0.0/8", 30, map[string]string{"a": "10.0.0.0/30"})
	n := api.Clone(l.networks["a"])
	n.Subnets = nil
	for i := range maxSubnets {
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i), 0}), 30)
		n.Subnets = append(n.Subnets, api.Subnet{Prefix: p, Gateway: p.Addr().Next()})
	}
	l.setNetwork(n)
	given, err := drain(l, "a", 2*maxSubnets)
	if want := "already has the maximum of 256 subnets"; given != maxSubnets || !errdefs.IsResourceExhausted(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("%d addresses, then %v; want %q", given, err, want)
	}
}

// TestLeasesOfGrowingNetworks allocates and frees IP addresses on two growing networks, while other networks
// are created and transactions fail. In the store, every address must be in a subnet of its network, and no
// two subnets may overlap.
func TestLeasesOfGrowingNetworks(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := store.New()
		update := func(fn func(tx *store.Tx) error) {
			if err := s.Update(t.Context(), fn); err != nil {
				rt.Fatal(err)
			}
		}
		l := newLeases(zap.NewNop())
		put := func(id, prefix string) {
			p := netip.MustParsePrefix(prefix)
			update(func(tx *store.Tx) error {
				return tx.Put(&api.Network{Meta: api.Meta{ID: id}, Subnets: []api.Subnet{{Prefix: p, Gateway: p.Addr().Next()}}})
			})
		}
		update(func(tx *store.Tx) error {
			return tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, DefaultAddrPool: []string{"10.0.0.0/26"}, SubnetSize: 30})
		})
		put("a", "10.0.0.0/30") // each of these subnets has one usable IP address
		put("b", "10.0.0.4/30")
		hear := func() {
			for n := range s.View().Networks.All() {
				l.setNetwork(n)
			}
			for id := range l.networks {
				if _, ok := s.View().Networks.Get(id); !ok {
					l.removeNetwork(id)
				}
			}
		}
		hear()
		tasks := 0
		rt.Repeat(map[string]func(*rapid.T){
			"give": func(rt *rapid.T) {
				l.begin(s.View())
				tasks++
				task := &api.Task{Meta: api.Meta{ID: fmt.Sprint("t", tasks)}}
				var err error
				if task.Networks, err = l.attach(task.ID, []wantedNetwork{{id: "a"}, {id: "b"}}); err != nil {
					return
				}
				st := step{puts: []api.Object{task}}
				if rapid.IntRange(0, 4).Draw(rt, "fails") == 0 {
					l.set(task.ID, nil)
					return
				}
				written := false
				update(func(tx *store.Tx) (err error) {
					if written, err = l.commitSubnets(tx, st.given(&tx.View)); err != nil || !written {
						return err
					}
					return tx.Put(task)
				})
				if !written {
					l.set(task.ID, nil)
				}
			},
			"end": func(rt *rapid.T) {
				for task := range s.View().Tasks.All() {
					update(func(tx *store.Tx) error { return tx.Delete(api.KindTask, task.ID) })
					l.set(task.ID, nil)
					return
				}
			},
			"hear": func(*rapid.T) { hear() },
			"another network": func(rt *rapid.T) {
				update(func(tx *store.Tx) error {
					cut, err := AllocateSubnet(&tx.View, tx.Cluster().Pools())
					if err != nil {
						return tx.Delete(api.KindNetwork, "other")
					}
					return tx.Put(&api.Network{Meta: api.Meta{ID: "other"}, Subnets: []api.Subnet{cut}})
				})
			},
			"": func(rt *rapid.T) {
				owner := map[netip.Addr]string{}
				v := s.View()
				for task := range v.Tasks.All() {
					for _, at := range task.Networks {
						if n, _ := v.Networks.Get(at.NetworkID); !within(n.Subnets, at.Addr.Addr()) {
							rt.Fatalf("%s is in none of %v", at.Addr, n.Subnets)
						}
						if o := owner[at.Addr.Addr()]; o != "" {
							rt.Fatalf("%s and %s have %s", o, task.ID, at.Addr)
						}
						owner[at.Addr.Addr()] = task.ID
					}
				}
				all := networkSubnets(v)
				for i, x := range all {
					for _, y := range all[:i] {
						if x.Prefix.Overlaps(y.Prefix) {
							rt.Fatalf("%v and %v overlap", x, y)
						}
					}
				}
			},
		})
	})
}
