package daemon

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// flows calls the callback for each tracked connection. Containers are always identified by their IPv4
// addresses, even if the connection uses IPv6.
func (m *mesh) flows(state *api.NodeState, do func(netkit.Flow)) error {
	if m.replacedBy != nil {
		return m.replacedBy.Flows(do)
	}
	if state == nil || !m.ServesIPv6() {
		return netkit.IPv4.Flows(do)
	}
	var subnets []netip.Prefix
	for _, n := range state.Networks {
		subnets = append(subnets, n.IPv6Subnets()...)
	}
	ipv4 := func(a netip.Addr) netip.Addr {
		if a.Is4() || !slices.ContainsFunc(subnets, func(s netip.Prefix) bool { return s.Contains(a) }) {
			return a
		}
		b := a.As16()
		return netip.AddrFrom4([4]byte(b[api.IPv6Bits/8:]))
	}
	return netkit.AllFlows(func(f netkit.Flow) {
		f.From, f.Answers = ipv4(f.From), ipv4(f.Answers)
		do(f)
	})
}
