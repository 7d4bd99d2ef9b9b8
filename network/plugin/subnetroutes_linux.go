package plugin

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"shoal/cluster/api"
	"shoal/network/netkit"
)

// A network may have several subnets, and may get another subnet while containers are running on it. A
// container's interface address puts only one subnet on-link, so additional routes put the other subnets
// on-link too. Without those routes, the container would use its default route. That route may go through
// another network's interface, with a source address that the other subnets do not know, or may not exist at
// all.

// interfaceMoveTime is how long the engine may take after Join to move an interface into its container.
const interfaceMoveTime = 2 * time.Second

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
	var routes []netlink.Route
	_, others := p.subnetsAround(e.Addr.Addr())
	for _, s := range others {
		routes = append(routes, netlink.Route{Dst: netkit.IPNet(s), Scope: netlink.SCOPE_LINK})
	}
	overDefault := p.needsDefaultRoute(id, e)
	if overDefault {
		routes = append(routes, viaCluster(nextHop(e.Addr)))
	}
	if e.IPv6.IsValid() {
		hop := e.nextHop6()
		for _, s := range others {
			routes = append(routes, netlink.Route{Dst: netkit.IPNet(e.ipv6Subnet(s)), Gw: hop.AsSlice()})
		}
		if overDefault {
			routes = append(routes, defaultIPv6(hop))
		}
	}
	if len(routes) == 0 || linkExists(netkit.PeerIface(id)) {
		return nil
	}
	host, err := netlink.LinkByName(netkit.HostIface(id))
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find interface %s: %w", netkit.HostIface(id), err)
	}
	ns, err := netns.GetFromPath(e.Sandbox)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // The container has just exited.
	}
	if err != nil {
		return fmt.Errorf("open the container's network namespace: %w", err)
	}
	defer func() { _ = ns.Close() }()
	inside, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("enter the container's network namespace %s: %w", e.Sandbox, err)
	}
	defer inside.Close()
	link, err := inside.LinkByIndex(host.Attrs().ParentIndex) // Find the container side of the veth pair.
	if err != nil {
		return fmt.Errorf("find the container's side of %s: %w", netkit.HostIface(id), err)
	}
	if mac, err := net.ParseMAC(e.MAC); err != nil || !bytes.Equal(mac, link.Attrs().HardwareAddr) {
		return fmt.Errorf(
			"the container's side of %s is missing: interface %s has MAC address %s, not %s",
			netkit.HostIface(id),
			link.Attrs().Name,
			link.Attrs().HardwareAddr,
			e.MAC,
		)
	}
	for _, r := range routes {
		r.LinkIndex = link.Attrs().Index
		if err := inside.RouteReplace(&r); err != nil {
			return fmt.Errorf("route %s: %w", r.Dst, err)
		}
	}
	if !overDefault {
		return nil
	}
	for _, r := range rulesFor(e.Addr.Addr()) {
		if err := inside.RuleAdd(r); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("rule %v: %w", r, err)
		}
	}
	return nil
}
