package networkapi

import (
	"maps"
	"math"
	"net/netip"
	"slices"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// Status says how many addresses of a network are in use, as Docker's API has it from 1.52 on.
type Status struct {
	IPAM struct {
		Subnets map[string]SubnetStatus `json:",omitempty"`
	}
}

// SubnetStatus counts the addresses of one subnet.
type SubnetStatus struct {
	IPsInUse            uint64 // or reserved, in the whole subnet
	DynamicIPsAvailable uint64 // in the range for containers
}

// StatusOf returns the use of a network's addresses; nil for networks of the nodes, each of which
// gives addresses of its own.
func StatusOf(c *control.Control, ref string) (*Status, error) {
	v := c.Visible()
	n, err := control.FindNetwork(v, ref)
	if err != nil || n.NodeLocal() {
		return nil, err
	}
	out := &Status{}
	out.IPAM.Subnets = map[string]SubnetStatus{}
	held := heldAddresses(v, n.ID)
	for _, s := range n.Subnets {
		status := subnetStatus(s, held)
		out.IPAM.Subnets[s.Prefix.Masked().String()] = status
		for _, p := range n.IPv6Subnets() { // each IPv4 address has one of IPv6
			if p.Contains(n.IPv6Of(s.Prefix.Addr())) {
				sum := out.IPAM.Subnets[p.String()]
				out.IPAM.Subnets[p.String()] = SubnetStatus{sum.IPsInUse + status.IPsInUse, sum.DynamicIPsAvailable + status.DynamicIPsAvailable}
			}
		}
	}
	return out, nil
}

// heldAddresses returns the addresses of tasks, services and standalone containers on a network.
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

func subnetStatus(s api.Subnet, held []netip.Addr) (out SubnetStatus) {
	subnet := s.Prefix.Masked()
	dynamic := subnet
	if s.Range.IsValid() {
		dynamic = s.Range.Masked()
	}
	taken := uint64(0) // in the range
	count := func(a netip.Addr) {
		if subnet.Contains(a) {
			out.IPsInUse++
		}
		if dynamic.Contains(a) {
			taken++
		}
	}
	reserved := slices.AppendSeq([]netip.Addr{s.Gateway}, maps.Values(s.Aux))
	if hosts := subnet.Addr().BitLen() - subnet.Bits(); hosts >= 2 { // otherwise both addresses are hosts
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
