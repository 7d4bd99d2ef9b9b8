package overlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// These are the metrics of shoal's routes. The route to a local container has the best (lowest) metric.
const (
	// viaTunnel is the metric of routes to tasks on other nodes. A local container with the same address
	// takes priority.
	viaTunnel = 1
	// viaTunnelIPv6 is the metric of IPv6 routes to tasks on other nodes. The best IPv6 metric is 1, because
	// 0 means unspecified.
	viaTunnelIPv6 = 2
	// unspecified is the metric that the kernel gives to IPv6 routes that do not specify one.
	unspecified = 1024
	// lastResort is the second-worst route metric. It lets a host that is directly connected to the same
	// subnet keep using its own route.
	lastResort metric = 1<<32 - 2
	// never is the worst route metric, for routes that must exist but should never be used.
	never metric = 1<<32 - 1
)

// metric is a route metric in the kernel's representation.
type metric uint32

// priority returns the metric as the netlink library's int, which on 32-bit machines is
// negative for the worst metrics.
func (m metric) priority() int { return int(m) }

// addLocalRoutes adds a local route for each subnet, so that the host owns every address in it that has no
// more specific route. The host then answers ARP requests for all these addresses on container interfaces.
// Packets to unused addresses and virtual IPs are delivered to the host, where the routing mesh redirects
// them or the firewall rejects them. One route per subnet is enough for any number of services.
func addLocalRoutes(f netkit.Family, subnets []netip.Prefix) error {
	want, err := localRoutes(subnets)
	if err != nil {
		return err
	}
	ofType := func(t int) netlink.Route { return netlink.Route{Type: t, Table: unix.RT_TABLE_MAIN} }
	if f == netkit.IPv6 {
		return setRoutes(f, want, ofType(unix.RTN_LOCAL), netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE)
	}
	return errors.Join(
		setRoutes(f, want, ofType(unix.RTN_LOCAL), netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE),
		setRoutes(f, claims(subnets), ofType(unix.RTN_UNREACHABLE), netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE),
	)
}

// claims returns routes that prevent the container engine from choosing these subnets for its own networks.
// Since version 23.0, the engine only considers routes with scope link, which a local route cannot have. IPv6
// needs no such routes, because the engine chooses random IPv6 subnets.
func claims(subnets []netip.Prefix) (out []netlink.Route) {
	for _, s := range subnets {
		out = append(out, netlink.Route{
			Dst: netkit.IPNet(s), Type: unix.RTN_UNREACHABLE, Table: unix.RT_TABLE_MAIN,
			Scope: netlink.SCOPE_LINK, Protocol: netkit.RouteProtocol, Priority: never.priority(),
		})
	}
	return out
}

func localRoutes(subnets []netip.Prefix) ([]netlink.Route, error) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return nil, fmt.Errorf("find loopback: %w", err)
	}
	var want []netlink.Route
	for _, s := range subnets {
		want = append(want, netlink.Route{
			LinkIndex: lo.Attrs().Index, Dst: netkit.IPNet(s), Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_MAIN,
			Scope: netlink.SCOPE_HOST, Protocol: netkit.RouteProtocol, Priority: lastResort.priority(),
		})
	}
	return want, nil
}

// traffic describes the destinations that are routed through one tunnel.
type traffic struct {
	remotes []Remote
	answers []Peer // the nodes to which this tunnel carries replies for clients that entered through them
	all     bool   // include the static routes, not only the routes to tasks
	// hops maps the IPv6 addresses of nodes to the IPv4 next hops that routes use for them.
	hops map[netip.Addr]netip.Addr
}

// through returns the destinations that are routed through the named tunnel.
func (s State) through(name string) traffic {
	if name == netkit.EncryptedTunnel {
		return s.traffic(true)
	}
	return s.over(name).traffic(false)
}

func (s State) traffic(encrypted bool) (w traffic) {
	w.all = true
	// On encrypted networks, tasks on nodes without a WireGuard key get no route, so connections to them are
	// rejected immediately.
	keyless := map[netip.Addr]bool{}
	for _, p := range s.Tunnel.Peers {
		keyless[p.Addr] = p.Key == wireguard.Key{}
	}
	for _, r := range s.Tunnel.Remotes {
		if r.Encrypted == encrypted && !(encrypted && keyless[r.Via]) {
			w.remotes = append(w.remotes, r)
		}
	}
	if s.Tunnel.overIPv6() {
		w.hops = map[netip.Addr]netip.Addr{}
		for _, p := range s.Tunnel.Peers {
			w.hops[p.Addr] = p.hop()
		}
	}
	if s.clientsEncrypted() == encrypted {
		w.answers = s.Tunnel.Peers
	}
	return w
}

// setRoutes sets the tunnel's routes for each IP version that the tunnel carries. If the device has lost
// IPv6, the kernel has already removed its IPv6 routes.
func (e *end) setRoutes(w traffic, device tunnelDevice) error {
	if e == nil {
		return nil
	}
	for _, f := range e.carries {
		if err := setTunnelRoutes(f, w, device.index); err != nil {
			return err
		}
	}
	// Remove former next hops last. If a route's next hop has no neighbor entry, its packets are lost, and new
	// connections can fail with "no route to host".
	return removeNeighs(e.device.Name, device.formerHops)
}

// setTunnelRoutes routes packets for remote tasks to the tasks' nodes, and marked replies to the node that
// the request entered by.
func setTunnelRoutes(f netkit.Family, w traffic, device int) error {
	if device == 0 {
		return nil // The kernel removed the routes together with the device.
	}
	// The filter names no routing table, so it matches all tables.
	return setRoutes(f, w.routes(f, device), netlink.Route{LinkIndex: device}, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
}

// hop returns the next-hop address that routes to a node use.
func (w traffic) hop(node netip.Addr) netip.Addr {
	if node.Is4() {
		return node
	}
	return w.hops[node]
}

func (w traffic) routes(f netkit.Family, device int) []netlink.Route {
	if f == netkit.IPv6 {
		return w.ipv6Routes(device)
	}
	var want []netlink.Route
	way := func(dst netip.Prefix, via netip.Addr, table, metric int) {
		want = append(want, netlink.Route{
			LinkIndex: device, Dst: netkit.IPNet(dst), Gw: w.hop(via).AsSlice(), Flags: int(netlink.FLAG_ONLINK),
			Type: unix.RTN_UNICAST, Table: table, Protocol: netkit.RouteProtocol, Priority: metric,
		})
	}
	for _, p := range w.answers {
		way(everything, p.Addr, int(p.Mark), 0)
	}
	for _, r := range w.remotes {
		way(netip.PrefixFrom(r.Addr, 32), r.Via, unix.RT_TABLE_MAIN, viaTunnel)
	}
	return want
}

func (w traffic) ipv6Routes(device int) []netlink.Route {
	var want []netlink.Route
	way := func(dst netip.Prefix, via netip.Addr, table, metric int) {
		want = append(want, netlink.Route{
			LinkIndex: device, Dst: netkit.IPNet(dst), Gw: ipv6Hop(w.hop(via)).AsSlice(),
			Type: unix.RTN_UNICAST, Table: table, Protocol: netkit.RouteProtocol, Priority: metric,
		})
	}
	if w.all {
		want = append(want, netkit.LocalhostRoute6(device))
	}
	for _, p := range w.answers {
		way(everyIPv6, p.Addr, int(p.Mark), unspecified)
	}
	for _, r := range w.remotes {
		if r.IPv6.IsValid() {
			way(netip.PrefixFrom(r.IPv6, 128), r.Via, unix.RT_TABLE_MAIN, viaTunnelIPv6)
		}
	}
	return want
}

// ipv6Hop derives the next hop for IPv6 routes to a node from its IPv4 next hop. The result is link-local,
// because with any other address the kernel rejects the route if the host has another route to the next hop.
func ipv6Hop(hop netip.Addr) netip.Addr {
	a, v4 := [16]byte{0xfe, 0x80}, hop.As4()
	copy(a[12:], v4[:])
	return netip.AddrFrom16(a)
}

var (
	everything = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	everyIPv6  = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
)

// routeID holds the fields by which the kernel identifies a route.
type routeID struct {
	dst           netip.Prefix
	table, metric int
}

// setRoutes makes shoal's routes that match a filter equal to want. It replaces routes instead of adding
// them, because any existing route with the same ID is wrong.
func setRoutes(f netkit.Family, want []netlink.Route, filter netlink.Route, by uint64) error {
	filter.Protocol = netkit.RouteProtocol
	have, err := netkit.Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(int(f), &filter, by|netlink.RT_FILTER_PROTOCOL)
	})
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	known := make(map[routeID]netlink.Route, len(have))
	for _, r := range have {
		known[idOf(r)] = r
	}
	// A failure to set one route must not prevent setting the other routes.
	var errs []error
	kept := make(map[routeID]bool, len(want))
	for _, r := range want {
		id := idOf(r)
		kept[id] = true
		if h, ok := known[id]; ok && h.LinkIndex == r.LinkIndex && h.Gw.Equal(r.Gw) && h.Type == r.Type {
			continue
		}
		if err := netlink.RouteReplace(&r); err != nil {
			errs = append(errs, fmt.Errorf("route %s: %w", id.dst, err))
		}
	}
	for _, r := range have {
		if id := idOf(r); !kept[id] {
			if err := netlink.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, fmt.Errorf("remove route of %s: %w", id.dst, err))
			}
		}
	}
	return errors.Join(errs...)
}

func idOf(r netlink.Route) routeID {
	dst, ok := netkit.AnyPrefix(r.Dst)
	if !ok {
		dst = everything
		if len(r.Gw) == net.IPv6len && r.Gw.To4() == nil {
			dst = everyIPv6
		}
	}
	return routeID{dst, r.Table, r.Priority}
}
