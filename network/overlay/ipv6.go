package overlay

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// ipv6Network returns a copy of a network that has the IPv6 subnets and growth ranges instead of the IPv4 ones.
func ipv6Network(n *api.Network, v4 Network) Network {
	v6 := v4
	v6.Subnets, v6.Grounds = n.IPv6Subnets(), nil
	for _, g := range v4.Grounds {
		v6.Grounds = append(v6.Grounds, netip.PrefixFrom(n.IPv6Of(g.Addr()), api.IPv6Bits+g.Bits()))
	}
	for _, ranges := range [][]netip.Prefix{v6.Subnets, v6.Grounds} {
		slices.SortFunc(ranges, comparePrefixes)
	}
	v6.Subnets = slices.Compact(v6.Subnets)
	if slices.Equal(v6.Subnets, []netip.Prefix{n.RoutedIPv6()}) {
		v6.Grounds = nil // The subnet that the user chose already covers all addresses that the network can ever have.
	}
	return v6
}

// ipv6 returns a copy of the state for the IPv6 firewall. It contains only the networks that have IPv6.
func (s State) ipv6() State {
	s.Family, s.Networks, s.IPv6, s.Shared = netkit.IPv6, s.IPv6, nil, nil
	return s
}

// ipv6 returns the same client restrictions, translated to IPv6 addresses. Tasks without an IPv6 address are
// listed too, which is harmless because no IPv6 packet can reach them.
func (r Restricted) ipv6(networks map[string]*api.Network) Restricted {
	out := Restricted{Ingress: r.Ingress.ipv6(networks)}
	for _, g := range r.Groups {
		n := networks[g.Network]
		if !n.RoutedIPv6().IsValid() {
			continue
		}
		tasks, clients := make([]netip.Addr, len(g.Tasks)), make([]Client, len(g.Clients))
		for i, t := range g.Tasks {
			tasks[i] = n.IPv6Of(t)
		}
		for i, c := range g.Clients {
			clients[i] = Client{n.IPv6Of(c.Addr), c.Port}
		}
		g.Tasks, g.Clients = tasks, clients
		out.Groups = append(out.Groups, g)
	}
	if len(out.Groups) > 0 {
		out.Subnets = Compile(&api.NodeState{Networks: networks}).ipv6().subnets(all)
	}
	return out
}
