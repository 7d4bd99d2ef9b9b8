package overlay

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// A VXLAN device with a forwarding database can send over only one IP version. A node with IPv4 therefore has
// a second VXLAN device as long as it has IPv6-only peers.

// plainTunnels are the names of the unencrypted tunnels.
var plainTunnels = []string{netkit.Tunnel, netkit.SecondTunnel}

// over returns a copy of the state that contains only the peers and remote tasks that are reached through the
// named unencrypted tunnel.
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

// overIPv6 reports whether the tunnel uses IPv6 for any of its outer packets.
func (t Tunnel) overIPv6() bool { return t.Local.Is6() || t.Second.IsValid() }

// oneForEachMAC removes node records that have the same identity, and thus the same tunnel MAC address, as a
// preferred record but a different address. This happens when a host joins again with the same IPv4 address
// and a new IPv6 address. A tunnel can forward a MAC address to only one IP address.
func oneForEachMAC(records []record) []record {
	best := map[netip.Addr]record{}
	for _, r := range records {
		if b, ok := best[r.Former]; r.Former.IsValid() && (!ok || r.prefer(b) < 0) {
			best[r.Former] = r
		}
	}
	return slices.DeleteFunc(records, func(r record) bool { return r.Former.IsValid() && best[r.Former].Addr != r.Addr })
}
