package service

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/network/ipam"
)

// TakenSubnet is an address range in use, with its owner for messages.
type TakenSubnet struct {
	Prefix netip.Prefix
	Owner  string
}

// TakenSubnets returns the subnets of all networks, and of removed ones for as long as
// one of their tasks may still answer.
func TakenSubnets(v *store.View) []TakenSubnet {
	all := networkSubnets(v)
	seen := map[netip.Prefix]bool{}
	for id := range v.Tasks.Keys(store.ByNetwork) { // networks with container attachments cannot be removed
		if _, there := v.Networks.Get(id); there {
			continue
		}
		for t := range v.Tasks.By(store.ByNetwork, id) {
			for _, at := range taskLeases(t) {
				if at.NetworkID == id && !seen[at.Addr.Masked()] {
					seen[at.Addr.Masked()] = true
					all = append(all, TakenSubnet{at.Addr.Masked(), "a removed network, on which a task is still stopping"})
				}
			}
		}
	}
	return all
}

func networkSubnets(v *store.View) (all []TakenSubnet) {
	if c := v.Cluster(); c != nil && c.Underlay.On() {
		all = append(all, TakenSubnet{c.Underlay.Pool, "the WireGuard network between the nodes"})
	}
	for n := range v.Networks.All() {
		for _, s := range n.Subnets {
			all = append(all, TakenSubnet{s.Prefix, "network " + n.Spec.Name})
		}
		if o := n.Spec.IPAMOptions; n.NodeLocal() && o != nil {
			for _, c := range o.Configs {
				if p, err := netip.ParsePrefix(c.Subnet); err == nil {
					all = append(all, TakenSubnet{p, "network " + n.Spec.Name})
				}
			}
		}
	}
	return all
}

// AllocateSubnet returns a free subnet within a network's growth ranges. It avoids the
// reserved ones, the addresses of nodes, and the ranges that nodes use for something
// else.
func AllocateSubnet(v *store.View, grounds []netip.Prefix, reserved ...netip.Prefix) (api.Subnet, error) {
	return anotherSubnet(v, grounds, 0, reserved)
}

// anotherSubnet is AllocateSubnet for a network that has a number of addresses already: see
// ipam.AnotherSubnet.
func anotherSubnet(v *store.View, grounds []netip.Prefix, have uint64, reserved []netip.Prefix) (api.Subnet, error) {
	c := v.Cluster()
	if c == nil {
		return api.Subnet{}, errdefs.ErrUnavailable.WithMessage("the cluster has no state yet")
	}
	used := slices.Clone(reserved)
	for _, o := range TakenSubnets(v) {
		used = append(used, o.Prefix)
	}
	for n := range v.Nodes.All() {
		if a, err := netip.ParseAddrPort(n.Addr); err == nil {
			used = append(used, netip.PrefixFrom(a.Addr(), a.Addr().BitLen()))
		}
		if a, err := netip.ParseAddr(n.DataPath); err == nil {
			used = append(used, netip.PrefixFrom(a, a.BitLen()))
		}
		for _, e := range n.Underlay.Endpoints {
			used = append(used, netip.PrefixFrom(e.Addr(), e.Addr().BitLen()))
		}
	}
	inUse := api.Avoidable(rangesInUse(v), grounds)
	for _, r := range inUse {
		used = append(used, r.Prefix)
	}
	p, err := ipam.AnotherSubnet(grounds, int(c.SubnetSize), have, used, c.LastSubnet)
	if err != nil {
		return api.Subnet{}, blameRanges(err, inUse, grounds)
	}
	return api.Subnet{Prefix: p, Gateway: p.Addr().Next()}, nil
}

// RecordSubnet stores the last allocated subnet, if any, in the cluster object. Every
// transaction that gives a network a subnet must call it, even without one: writing the
// same object serializes them, so that two cannot allocate the same subnet.
func RecordSubnet(tx *store.Tx, cut netip.Prefix) error {
	c := tx.Cluster()
	if c == nil {
		return nil
	}
	c = c.CloneForSystemUpdate()
	if cut.IsValid() {
		c.LastSubnet = cut
	}
	return tx.Put(c)
}

// maxSubnets bounds the state of a network, of which every container has a route per
// subnet. Subnets grow with their network, so only one that finds nothing but small gaps in
// the pools reaches it.
const maxSubnets = 256

// addSubnet adds a subnet to a network without free addresses. It exists only in memory
// until an object with an address from it is written: see commitSubnets. full is the
// error for a network that cannot grow.
func (l *leases) addSubnet(id string, full error) error {
	if err := l.spent[id]; err != nil {
		return err
	}
	var grounds []netip.Prefix
	if c := l.view.Cluster(); c != nil {
		grounds = l.networks[id].GrowthRanges(c.Pools())
	}
	if len(grounds) == 0 {
		if l.networks[id].HasUserSubnets() {
			return fmt.Errorf("%w; its subnet was chosen, so it gets no other: make a network with a larger one (--subnet), and move services to that", full)
		}
		return full
	}
	if len(l.pools[id].Subnets()) >= maxSubnets {
		l.spent[id] = fmt.Errorf("%w, and it has as many subnets as a network may have, %d: let a network have larger ones (--subnet)", full, maxSubnets)
		return l.spent[id]
	}
	var reserved []netip.Prefix
	for _, cut := range l.uncommitted {
		for _, s := range cut {
			reserved = append(reserved, s.Prefix)
		}
	}
	var have uint64
	for _, p := range l.pools[id].Subnets() {
		have += 1 << (p.Addr().BitLen() - p.Bits())
	}
	s, err := anotherSubnet(l.view, grounds, have, slices.Concat(reserved, l.lastChoice(id)))
	if err != nil {
		s, err = anotherSubnet(l.view, grounds, have, reserved)
	}
	if err == nil {
		err = l.pools[id].Add(s)
	}
	if err != nil {
		only := ""
		if l.networks[id].Encrypted() {
			only = "it grows near its first subnet alone, as it is encrypted: "
		}
		l.spent[id] = fmt.Errorf("%w, and %s%w", full, only, err)
		return l.spent[id]
	}
	l.uncommitted[id] = append(l.uncommitted[id], s)
	return nil
}

// nearNodes is the length of the range around a node's address in which more hosts are
// expected.
const nearNodes = 16

// lastChoice returns the parts of the pools that a network which can grow anywhere leaves
// to others as long as it can: those of encrypted networks, which can grow only there, and
// those near the nodes. A host that joins with an address of a subnet gets no answers.
func (l *leases) lastChoice(id string) (out []netip.Prefix) {
	if l.networks[id].Encrypted() {
		return nil
	}
	for _, n := range l.networks {
		if n.Encrypted() {
			out = append(out, n.GrowthRanges(l.view.Cluster().Pools())...)
		}
	}
	near := map[netip.Prefix]bool{}
	for n := range l.view.Nodes.All() {
		if a, err := netip.ParseAddr(n.DataPath); err == nil && a.Is4() {
			near[netip.PrefixFrom(a, nearNodes).Masked()] = true
		}
	}
	return slices.AppendSeq(out, maps.Keys(near))
}

// commitSubnets adds to networks, in a transaction, the subnets that contain the
// addresses which it writes. It reports whether all addresses are then within their
// networks: another network may have got a subnet meanwhile.
func (l *leases) commitSubnets(tx *store.Tx, given []lease) (bool, error) {
	for _, a := range given {
		n, ok := tx.Networks.Get(a.NetworkID)
		if !ok || within(n.Subnets, a.Addr.Addr()) {
			continue // the addresses of a removed network need no check
		}
		s, ok := subnetOf(l.uncommitted[n.ID], a.Addr.Addr())
		if !ok {
			return false, nil
		}
		for _, o := range networkSubnets(&tx.View) {
			if o.Prefix.Overlaps(s.Prefix) {
				return false, nil
			}
		}
		n = api.Clone(n)
		n.Subnets = slices.Concat(n.Subnets, []api.Subnet{s})
		if err := tx.Put(n); err != nil {
			return false, err
		}
		if err := RecordSubnet(tx, s.Prefix); err != nil {
			return false, err
		}
	}
	return true, nil
}

// pruneSubnets forgets uncommitted subnets that have been added to their network, or to
// another one.
func (l *leases) pruneSubnets() {
	for id, cut := range l.uncommitted {
		cut = slices.DeleteFunc(slices.Clone(cut), func(s api.Subnet) bool {
			for _, n := range l.networks {
				for _, o := range n.Subnets {
					if o.Prefix.Overlaps(s.Prefix) {
						return true
					}
				}
			}
			return false
		})
		switch {
		case len(cut) == len(l.uncommitted[id]):
		case len(cut) == 0:
			delete(l.uncommitted, id)
		default:
			l.uncommitted[id] = cut
		}
		l.fill(id)
	}
}

func within(subnets []api.Subnet, a netip.Addr) bool {
	_, ok := subnetOf(subnets, a)
	return ok
}

func subnetOf(subnets []api.Subnet, a netip.Addr) (api.Subnet, bool) {
	for _, s := range subnets {
		if s.Prefix.Contains(a) {
			return s, true
		}
	}
	return api.Subnet{}, false
}
