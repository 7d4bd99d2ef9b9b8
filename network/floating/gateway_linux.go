package floating

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// gateway is the IPv4 default gateway of an interface. The leader uses it to distinguish sites that have the
// same private subnet.
type gateway struct {
	addr netip.Addr // zero if the interface has no default gateway
	mac  string     // the gateway's MAC address; "" until it has been resolved
}

// gateways caches the default gateways of this host's interfaces.
type gateways struct {
	byInterface map[string]gateway
	addrs       []api.HostAddr // the host's IP addresses at the time of the last lookup
	read        time.Time
}

// describe returns this host's own IP addresses as they are reported to the managers. It looks up gateways
// only if the cluster runs on a WireGuard network, because only then can nodes at two sites have the same
// subnet.
func (g *gateways) describe(here []hostAddr, now time.Time) []api.HostAddr {
	own := reported(here)
	if _, err := netlink.LinkByName(netkit.Underlay); err != nil {
		return own
	}
	// Limit the lookups, because every container start triggers a call and the neighbor table may be large.
	if !slices.Equal(own, g.addrs) || now.Sub(g.read) >= checkEvery/2 {
		g.addrs, g.read = slices.Clone(own), now
		g.lookUp(here)
	}
	for i, h := range own {
		if !api.Public(h.Addr.Addr()) {
			own[i].Gateway = g.byInterface[h.Interface].addr
			own[i].GatewayMAC = g.byInterface[h.Interface].mac
		}
	}
	return own
}

// lookUp reads the default gateways from the kernel. If a route or a neighbor entry is missing, it keeps the
// previous result, because a router that is restarting is still at the same site.
func (g *gateways) lookUp(here []hostAddr) {
	next := map[string]gateway{}
	for _, h := range here {
		if _, done := next[h.on.name]; done || api.Public(h.addr.Addr()) {
			continue
		}
		is, was := gatewayOf(h.on), g.byInterface[h.on.name]
		if !is.addr.IsValid() || is.mac == "" && is.addr == was.addr {
			is = was
		}
		next[h.on.name] = is
	}
	g.byInterface = next
}

// gatewayOf returns the IP address and MAC address of an interface's default gateway, as far as the kernel
// knows them.
func gatewayOf(on iface) (g gateway) {
	outside := net.IPv4(203, 0, 113, 1) // an address reserved for documentation (RFC 5737); no packet is sent to it
	routes, err := netlink.RouteGetWithOptions(outside, &netlink.RouteGetOptions{Oif: on.name})
	if err != nil || len(routes) == 0 || routes[0].Gw.To4() == nil {
		return g
	}
	ip := routes[0].Gw.To4()
	g.addr, _ = netip.AddrFromSlice(ip)
	neighbors, err := netkit.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(on.index, unix.AF_INET) })
	if err != nil {
		return g
	}
	for _, n := range neighbors {
		if n.IP.Equal(ip) && len(n.HardwareAddr) > 0 {
			g.mac = n.HardwareAddr.String()
			return g
		}
	}
	// The host may never send traffic through this gateway. NTF_USE makes the kernel resolve the gateway's
	// MAC address, so that the next lookup finds it.
	_ = netlink.NeighSet(&netlink.Neigh{LinkIndex: on.index, Family: unix.AF_INET, IP: ip, Flags: unix.NTF_USE})
	return g
}
