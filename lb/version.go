package lb

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// version is an IP version. It selects the addresses that go into the table for that IP version. The zero
// value is IPv4.
type version struct {
	ipv6     bool
	networks map[string]*api.Network // the networks known to this node, by ID; set only for IPv6
	// cut holds the IDs of networks on which tasks of other nodes are unreachable over this IP version.
	cut map[string]bool
	// published is true if published ports are open on IPv6, which is the case if the ingress network has
	// IPv6 enabled.
	published bool
}

// ipv6Version returns the settings that select IPv6 addresses when the load balancing table is built from the
// node's state.
func ipv6Version(state *api.NodeState, cut map[string]bool) version {
	return version{ipv6: true, networks: state.Networks, cut: cut, published: state.PublishesOnIPv6()}
}

// addr returns a container's IP address on a network, or the zero address if the container has no address of
// this IP version.
func (v version) addr(at api.Attachment) netip.Addr {
	if v.ipv6 {
		return at.IPv6(v.networks[at.NetworkID])
	}
	return ipv4(at.Addr.Addr())
}

// virtual returns a service's virtual IP of this IP version on a network that is known to this node.
func (v version) virtual(a api.VIP, on *api.Network) netip.Addr {
	if v.ipv6 {
		return on.IPv6Of(a.Addr)
	}
	return ipv4(a.Addr)
}

func ipv4(a netip.Addr) netip.Addr {
	if !a.Is4() {
		return netip.Addr{}
	}
	return a
}

// subnets returns a network's subnets of this IP version.
func (v version) subnets(n *api.Network) (out []netip.Prefix) {
	if v.ipv6 {
		return n.IPv6Subnets()
	}
	for _, s := range n.Subnets {
		if s.Prefix.Addr().Is4() {
			out = append(out, s.Prefix.Masked())
		}
	}
	return out
}

// hostIPs returns the host IP addresses that a port is open on in the table for this IP version. ok is false
// if the port is restricted to specific addresses and none of them belongs in this table. The IPv4 table
// keeps all addresses, because the userspace proxy serves both IP versions from that table.
func (v version) hostIPs(all []netip.Addr) (out []netip.Addr, ok bool) {
	if !v.ipv6 || len(all) == 0 {
		return all, true
	}
	for _, a := range all {
		if a.Is6() {
			out = append(out, a)
		}
	}
	return out, len(out) > 0
}

// hasIPv6 reports whether containers on this node have IPv6 addresses on at least one network.
func hasIPv6(state *api.NodeState) bool {
	for _, n := range state.Networks {
		if n.RoutesIPv6(state.Node) {
			return true
		}
	}
	return false
}
