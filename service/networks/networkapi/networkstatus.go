package networkapi

import (
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// StatusOf returns the IP address usage of a network. It returns nil for node-local networks, because each
// node allocates their addresses on its own.
func StatusOf(c *control.Control, ref string) (*endpoint.NetworkStatus, error) {
	v := c.Visible()
	n, err := control.FindNetwork(v, ref)
	if err != nil || n.NodeLocal() {
		return nil, err
	}
	out := &endpoint.NetworkStatus{}
	out.IPAM.Subnets = map[string]endpoint.SubnetStatus{}
	held := heldAddresses(v, n.ID)
	for _, s := range n.Subnets {
		status := subnetStatus(s, held)
		out.IPAM.Subnets[s.Prefix.Masked().String()] = status
		if !n.IPv6.IsValid() {
			continue
		}
		for _, p := range n.IPv6Subnets() { // Each IPv4 address has one corresponding IPv6 address.
			if p.Contains(n.IPv6Of(s.Prefix.Addr())) {
				sum := out.IPAM.Subnets[p.String()]
				out.IPAM.Subnets[p.String()] = endpoint.SubnetStatus{
					IPsInUse:            sum.IPsInUse + status.IPsInUse,
					DynamicIPsAvailable: sum.DynamicIPsAvailable + status.DynamicIPsAvailable,
				}
			}
		}
	}
	return out, nil
}

// heldAddresses returns the IP addresses that tasks, services and standalone containers use on a network.
func heldAddresses(v *store.View, networkID string) (held []netip.Addr) {
	for t := range v.Tasks.By(store.ByNetwork, networkID) {
		for _, at := range t.Networks {
			if at.NetworkID == networkID && !api.Terminal(t.Status.State) {
				held = append(held, at.Addr.Addr())
			}
		}
	}
	for s := range v.Services.All() {
		if a, err := netip.ParseAddr(vipOn(s, networkID)); err == nil {
			held = append(held, a)
		}
	}
	for g := range v.ContainerAttachments.By(store.ByNetwork, networkID) {
		if g.Addr.IsValid() {
			held = append(held, g.Addr.Addr())
		}
	}
	return held
}

func subnetStatus(s api.Subnet, held []netip.Addr) (out endpoint.SubnetStatus) {
	subnet := s.Prefix.Masked()
	dynamic := subnet
	if s.Range.IsValid() {
		dynamic = s.Range.Masked()
	}
	taken := uint64(0) // number of used or reserved addresses in the dynamic range
	count := func(a netip.Addr) {
		if subnet.Contains(a) {
			out.IPsInUse++
		}
		if dynamic.Contains(a) {
			taken++
		}
	}
	reserved := slices.AppendSeq([]netip.Addr{s.Gateway}, maps.Values(s.Aux))
	// A smaller subnet is point-to-point, and both of its addresses are usable by hosts.
	if hosts := subnet.Addr().BitLen() - subnet.Bits(); hosts >= 2 {
		reserved = append(reserved, subnet.Addr())
		if subnet.Addr().Is4() {
			reserved = append(reserved, broadcast(subnet))
		}
	}
	slices.SortFunc(reserved, netip.Addr.Compare)
	for _, a := range slices.Compact(reserved) {
		count(a)
	}
	for _, a := range held {
		count(a)
	}
	size := uint64(math.MaxUint64)
	if bits := dynamic.Addr().BitLen() - dynamic.Bits(); bits < 64 {
		size = 1 << bits
	}
	out.DynamicIPsAvailable = size - min(taken, size)
	return out
}

// broadcast returns the last address of an IPv4 subnet.
func broadcast(p netip.Prefix) netip.Addr {
	a := p.Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		a[bit/8] |= 1 << (7 - bit%8)
	}
	return netip.AddrFrom4(a)
}
