package overlay

import (
	"net/netip"
	"slices"

	"shoal/network/netkit"
)

// A VXLAN device with a forwarding database sends over one IP version. So a node with IPv4 has a second device for
// peers that have IPv6 alone, while there are any.

// plainTunnels are the names of the unencrypted tunnels.
var plainTunnels = []string{netkit.Tunnel, netkit.SecondTunnel}

// over returns the state with only those peers and remotes that a plain tunnel leads to.
func (s State) over(name string) State {
	t := s.Tunnel
	if !t.Second.IsValid() {
		if name == netkit.SecondTunnel {
			s.Tunnel = Tunnel{}
		}
		return s
	}
	if name == netkit.SecondTunnel {
		s.Tunnel.Local, s.Tunnel.Former = t.Second, t.identity()
	}
	other := func(a netip.Addr) bool { return a.Is4() != s.Tunnel.Local.Is4() }
	s.Tunnel.Peers = slices.DeleteFunc(slices.Clone(t.Peers), func(p Peer) bool { return other(p.Addr) })
	s.Tunnel.Remotes = slices.DeleteFunc(slices.Clone(t.Remotes), func(r Remote) bool { return other(r.Via) })
	return s
}

// overIPv6 reports whether any of the tunnel's own packets are IPv6.
func (t Tunnel) overIPv6() bool { return t.Local.Is6() || t.Second.IsValid() }

// oneForEachMAC omits the records that have the identity of a preferred one, but another address, as when a host
// joined again with the same IPv4 address and a new IPv6 address. A tunnel leads a MAC to one address.
func oneForEachMAC(records []record) []record {
	best := map[netip.Addr]record{}
	for _, r := range records {
		if b, ok := best[r.Former]; r.Former.IsValid() && (!ok || r.prefer(b) < 0) {
			best[r.Former] = r
		}
	}
	return slices.DeleteFunc(records, func(r record) bool { return r.Former.IsValid() && best[r.Former].Addr != r.Addr })
}
