package plugin

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// hasOtherGateway reports whether the task with the given IP address is also attached to one of the engine's
// local networks: the default bridge or a node-local network. The engine then chooses the default gateway by
// network name, and usually does not choose the cluster network. Replies to clients of published ports would
// take that route and bypass the node that the client used, and UDP replies would even have the wrong source
// address.
func hasOtherGateway(s *api.NodeState, addr netip.Addr) bool {
	if s == nil {
		return false
	}
	for _, a := range s.Tasks {
		if !api.Terminal(a.Task.Status.State) && slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool { return at.Addr.Addr() == addr }) {
			t := &a.Revision.Spec.TaskTemplate
			return len(api.NodeLocalNetworks(t, s.Network)) > 0 ||
				slices.ContainsFunc(api.PredefinedOf(t), func(n *api.Network) bool { return n.ID == api.BridgeNetwork })
		}
	}
	return false
}

// needsDefaultRoute reports whether an endpoint should carry its container's default route although the
// engine may have assigned that route to another network.
func (p *Plugin) needsDefaultRoute(id string, e Endpoint) bool {
	if !hasOtherGateway(p.state.Load(), e.Addr.Addr()) {
		return false
	}
	n, _ := p.records.network(e.NetworkID)
	_, out := p.routesFor(n, e, p.siblings(id, e))
	return out
}

// overrideDefaultRoute makes a container prefer the given interface to the engine's default route. It must be called in
// the container's network namespace.
func overrideDefaultRoute(link netlink.Link, e Endpoint) error {
	routes := []netlink.Route{viaCluster(nextHop(e.Addr))}
	if e.IPv6.IsValid() {
		routes = append(routes, defaultIPv6(e.nextHop6()))
	}
	if err := replaceRoutes(link, routes); err != nil {
		return err
	}
	for _, r := range rulesFor(e.Addr.Addr()) {
		if err := netlink.RuleAdd(r); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("rule %v: %w", r, err)
		}
	}
	return nil
}

// viaTable is the number of a routing table inside a container that routes only through the cluster network.
const viaTable = 2377

// viaCluster returns the default route for the routing table viaTable.
func viaCluster(gateway netip.Addr) netlink.Route {
	return netlink.Route{Dst: netkit.IPNet(netip.MustParsePrefix("0.0.0.0/0")), Gw: gateway.AsSlice(), Table: viaTable}
}

// defaultIPv6 returns an IPv6 default route that takes priority over the engine's default route, which has
// metric 1024. Routing rules like those for IPv4 are not possible, because no IPv6 rule can match a
// connection that has no source address yet. As a result, replies from the container's IPv6 address on
// another network are lost.
func defaultIPv6(gateway netip.Addr) netlink.Route {
	return netlink.Route{Dst: netkit.IPNet(netip.PrefixFrom(netip.IPv6Unspecified(), 0)), Gw: gateway.AsSlice(), Priority: 512}
}

// rulesFor returns the routing rules for a container that has the address addr on a cluster network but whose
// default route may use another network:
//
//   - Replies from addr go through the cluster network, even to clients that are on another of the
//     container's networks.
//   - Packets that have no source address yet, such as new connections and datagrams, follow the container's
//     other routes but not its default route. The default route would give them a different source address
//     than the one that clients of a published port used.
//   - The default route still applies to replies from the container's other addresses.
func rulesFor(addr netip.Addr) []*netlink.Rule {
	rule := func(priority, table int, from *netip.Addr) *netlink.Rule {
		r := netlink.NewRule()
		r.Family, r.Priority, r.Table = netlink.FAMILY_V4, viaTable+priority, table
		if from != nil {
			r.Src = netkit.IPNet(netip.PrefixFrom(*from, from.BitLen()))
		}
		return r
	}
	others := rule(1, unix.RT_TABLE_MAIN, nil)
	others.SuppressPrefixlen = 0 // Use all routes except the default route.
	none := netip.IPv4Unspecified()
	return []*netlink.Rule{rule(0, viaTable, &addr), others, rule(2, viaTable, &none)}
}

// Started adds the missing routes to containers that the engine has just started.
func (p *Plugin) Started() {
	for id, e := range p.records.endpoints() {
		if hasOtherGateway(p.state.Load(), e.Addr.Addr()) {
			p.addMissingRoutes(id)
		}
	}
}
