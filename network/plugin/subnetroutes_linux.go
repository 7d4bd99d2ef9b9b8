package plugin

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// A network may have several subnets, and may get another subnet while containers are running on it. A
// container's interface address puts only one subnet on-link, so additional routes put the other subnets
// on-link too. Without those routes, the container would use its default route. That route may go through
// another network's interface, with a source address that the other subnets do not know, or may not exist at
// all.

// interfaceMoveTime is how long the engine may take after Join to move an interface into its container.
const interfaceMoveTime = 2 * time.Second

// subnetMetric is the metric of the routes to subnets that the driver adds itself. The engine adds the routes from Join
// a moment after it has brought up the interface, and the container fails to start if one of them already exists with the
// same metric: 0 for IPv4, and 1024 for IPv6. The driver cannot know when the engine is done.
const subnetMetric = 2048

// Set updates the networks' subnets from a node state, and adds routes to new subnets in running containers.
func (p *Plugin) Set(s *api.NodeState) error {
	p.state.Store(s)
	now := map[string][]netip.Prefix{}
	for id, n := range s.Networks {
		for _, sub := range n.Subnets {
			if sub.Prefix.Addr().Is4() {
				now[id] = append(now[id], sub.Prefix.Masked())
			}
		}
	}
	if maps.EqualFunc(p.records.subnets(), now, slices.Equal) {
		return nil
	}
	if err := p.records.change(func(c *content) { c.Subnets = now }); err != nil {
		return err
	}
	for id := range p.records.endpoints() {
		p.addMissingRoutes(id)
	}
	p.revisit() // Repeat this later for containers that are still starting.
	return nil
}

// revisit schedules a repair of all containers' routes. The repair is delayed until the engine has moved the
// interfaces into the containers that are starting.
func (p *Plugin) revisit() {
	select {
	case p.revisits <- struct{}{}:
	default:
	}
}

// subnetsAround returns the subnet that contains an IP address, or the zero prefix if it is unknown, and the
// other subnets of the same network. IP addresses are unique across networks.
func (p *Plugin) subnetsAround(a netip.Addr) (own netip.Prefix, others []netip.Prefix) {
	for _, subnets := range p.records.subnets() {
		i := slices.IndexFunc(subnets, func(s netip.Prefix) bool { return s.Contains(a) })
		if i >= 0 {
			return subnets[i], slices.Concat(subnets[:i], subnets[i+1:])
		}
	}
	return netip.Prefix{}, nil
}

// addMissingRoutes adds the missing routes to the container of one endpoint. It reads the endpoint again
// under the lock, because the container may have left the network.
func (p *Plugin) addMissingRoutes(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, ok := p.records.endpoint(id)
	if !ok || e.Sandbox == "" {
		return
	}
	if err := p.addRoutes(id, e); err != nil {
		p.log.Warn("a container lacks routes", zap.Stringer("address", e.Addr.Addr()), zap.Error(err))
	}
}

// addRoutes adds the routes inside a container that the engine cannot add or does not know about: routes to
// the other subnets of the endpoint's network, and routes that override another network's default route. If
// the engine has not moved the interface into the container yet, a later call adds the routes.
func (p *Plugin) addRoutes(id string, e Endpoint) error {
	var toSubnets []netlink.Route
	_, others := p.subnetsAround(e.Addr.Addr())
	for _, s := range others {
		toSubnets = append(toSubnets, netlink.Route{Dst: netkit.IPNet(s), Scope: netlink.SCOPE_LINK, Priority: subnetMetric})
		if e.IPv6.IsValid() {
			toSubnets = append(toSubnets, netlink.Route{Dst: netkit.IPNet(e.ipv6Subnet(s)), Gw: e.nextHop6().AsSlice(), Priority: subnetMetric})
		}
	}
	overDefault := p.needsDefaultRoute(id, e)
	if len(toSubnets) == 0 && !overDefault {
		return nil
	}
	return inContainer(id, e, func(link netlink.Link) error {
		missing, err := missingRoutes(link, toSubnets)
		if err != nil {
			return err
		}
		if err := replaceRoutes(link, missing); err != nil || !overDefault {
			return err
		}
		return overrideDefaultRoute(link, e)
	})
}

// missingRoutes returns the wanted routes to whose destinations an interface has no route.
func missingRoutes(link netlink.Link, wanted []netlink.Route) ([]netlink.Route, error) {
	present, err := netkit.Dump(func() ([]netlink.Route, error) { return netlink.RouteList(link, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list the container's routes: %w", err)
	}
	routed := map[string]bool{}
	for _, r := range present {
		routed[r.Dst.String()] = true
	}
	return slices.DeleteFunc(wanted, func(r netlink.Route) bool { return routed[r.Dst.String()] }), nil
}

// replaceRoutes adds or replaces routes through an interface.
func replaceRoutes(link netlink.Link, routes []netlink.Route) error {
	for _, r := range routes {
		r.LinkIndex = link.Attrs().Index
		if err := netlink.RouteReplace(&r); err != nil {
			return fmt.Errorf("route %s: %w", r.Dst, err)
		}
	}
	return nil
}
