package orchestrator

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/network/ipam"
)

// TakenSubnet is an IP address range that is in use, with a description of its owner for error messages.
type TakenSubnet struct {
	Prefix netip.Prefix
	Owner  string
}

// TakenSubnets returns the subnets of all networks. It includes the subnets of a removed network for as long
// as a task on that network may still be running.
func TakenSubnets(v *store.View) []TakenSubnet {
	all := networkSubnets(v)
	seen := map[netip.Prefix]bool{}
	// Checking tasks is enough, because a network with standalone containers attached cannot be removed.
	for id := range v.Tasks.Keys(store.ByNetwork) {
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
	if c := v.Cluster(); c != nil && c.HasPrivateSource() {
		all = append(all, TakenSubnet{api.PrivateSourceRange, "the reverse proxy (swarm update --http-private-source)"})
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

// AllocateSubnet returns a free subnet within the address ranges in which a network may grow. It avoids the
// reserved subnets, the IP addresses of nodes, and the ranges that nodes use for other purposes.
func AllocateSubnet(v *store.View, grounds []netip.Prefix, reserved ...netip.Prefix) (api.Subnet, error) {
	return anotherSubnet(v, grounds, 0, reserved)
}

// anotherSubnet returns a free subnet for a network, like AllocateSubnet, but takes into account how many IP
// addresses the network already has. See ipam.AnotherSubnet.
func anotherSubnet(v *store.View, grounds []netip.Prefix, have uint64, reserved []netip.Prefix) (api.Subnet, error) {
	c := v.Cluster()
	if c == nil {
		return api.Subnet{}, errdefs.ErrUnavailable.WithMessage("the cluster has no state yet")
	}
	used := slices.Clone(reserved)
	for _, o := range TakenSubnets(v) {
		used = append(used, o.Prefix)
	}
	hosts := nodeAddrs(v)
	for _, a := range hosts {
		used = append(used, netip.PrefixFrom(a, a.BitLen()))
	}
	inUse := api.Avoidable(rangesInUse(v), grounds)
	for _, r := range inUse {
		used = append(used, r.Prefix)
	}
	var p netip.Prefix
	var err error
	if !c.ChosenAddrPool && slices.Equal(grounds, []netip.Prefix{api.DefaultPool}) {
		p, err = ipam.DefaultSubnet(int(c.SubnetSize), have, used, hosts, c.LastSubnet)
	} else {
		p, err = ipam.AnotherSubnet(grounds, int(c.SubnetSize), have, used, c.LastSubnet)
	}
	if err != nil {
		return api.Subnet{}, withHostRanges(err, inUse, grounds)
	}
	return api.Subnet{Prefix: p, Gateway: p.Addr().Next()}, nil
}

// nodeAddrs returns the IP addresses at which the nodes reach each other.
func nodeAddrs(v *store.View) (all []netip.Addr) {
	for n := range v.Nodes.All() {
		if a, err := netip.ParseAddrPort(n.Addr); err == nil {
			all = append(all, a.Addr())
		}
		if a, err := netip.ParseAddr(n.DataPath); err == nil {
			all = append(all, a)
		}
		for _, e := range n.Underlay.Endpoints {
			all = append(all, e.Addr())
		}
	}
	return all
}

// RecordSubnet stores the most recently allocated subnet, if any, in the cluster object. Every transaction
// that gives a network a subnet must call RecordSubnet, even if the subnet was not allocated automatically.
// Writing the same object serializes these transactions, so that two of them cannot take the same subnet.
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

// maxSubnets limits the number of subnets per network, because every container needs one route per subnet.
// New subnets get larger as the network grows, so a network reaches the limit only if the address pools have
// nothing but small gaps left.
const maxSubnets = 256

// addSubnet adds a subnet to a network that has no free IP addresses. The subnet exists only in memory until
// an object with an address from that subnet is stored (see commitSubnets). The argument full is the error to
// return if the network cannot grow.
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
			return fmt.Errorf("%w; its subnet was set explicitly, so no subnet is added automatically: "+
				"create a network with a larger subnet (--subnet), and move the services to it", full)
		}
		return full
	}
	if len(l.pools[id].Subnets()) >= maxSubnets {
		l.spent[id] = fmt.Errorf("%w, and it already has the maximum of %d subnets: create a network with larger subnets (--subnet)", full, maxSubnets)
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
	s, err := anotherSubnet(l.view, grounds, have, slices.Concat(reserved, l.lastResortRanges(id)))
	if err != nil {
		s, err = anotherSubnet(l.view, grounds, have, reserved)
	}
	if err == nil {
		err = l.pools[id].Add(s)
	}
	if err != nil {
		only := ""
		if l.networks[id].Encrypted() {
			only = "an encrypted network can only add subnets near its first subnet: "
		}
		l.spent[id] = fmt.Errorf("%w, and %s%w", full, only, err)
		return l.spent[id]
	}
	l.uncommitted[id] = append(l.uncommitted[id], s)
	return nil
}

// lastResortRanges returns the parts of the address pools that an unencrypted network uses only if nothing else is
// free. These are the growth ranges of encrypted networks, which cannot grow anywhere else, and the ranges
// around the IP addresses of nodes. A host that later joins with an IP address inside a cluster network's
// subnet would receive no replies.
func (l *leases) lastResortRanges(id string) (out []netip.Prefix) {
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
			near[ipam.Neighborhood(a)] = true
		}
	}
	return slices.AppendSeq(out, maps.Keys(near))
}

// commitSubnets stores the new subnets that contain the IP addresses which a transaction writes. It reports
// whether all those addresses then lie within their networks. That can fail because another network may have
// taken a subnet in the meantime.
func (l *leases) commitSubnets(tx *store.Tx, given []lease) (bool, error) {
	for _, a := range given {
		n, ok := tx.Networks.Get(a.NetworkID)
		if !ok || within(n.Subnets, a.Addr.Addr()) {
			continue // An address in a stored subnet, or of a removed network, needs no check.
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

// pruneSubnets drops in-memory subnets that have since been stored, either in the network they were meant for
// or in another network.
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
