package netkit

import (
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// HostClient returns the source address that tasks see for clients whose real address they could not reply
// to, such as the host's 127.0.0.1. Normally this is the node's address. If the host does not have that
// address, for example behind NAT, replies to it would go elsewhere. In that case HostClient returns the
// source address that the host itself would use, or the containers' gateway, which always exists.
func (f Family) HostClient(node netip.Addr) netip.Addr {
	if !node.IsValid() {
		return f.Gateway()
	}
	if f == IPv6 && node.Is4() {
		return NodeAddr6(node)
	}
	if node == api.NoIPv4 {
		return node
	}
	routes, err := netlink.RouteGet(node.AsSlice())
	if err != nil || len(routes) == 0 {
		return f.Gateway()
	}
	// The route to one of the host's own addresses has that address as its source.
	if a, ok := netip.AddrFromSlice(routes[0].Src); ok && FamilyOf(a.Unmap()) == f && !a.Unmap().IsLoopback() {
		return a.Unmap()
	}
	return f.Gateway()
}
