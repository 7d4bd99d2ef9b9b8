package plugin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// repairInterval is the interval at which container interfaces are checked when no change event arrives.
	repairInterval = 30 * time.Second
	// fullRepairInterval is the interval at which that check also covers what the kernel would have reported.
	fullRepairInterval = 10 * time.Minute
)

// hardwareAddr derives an endpoint's MAC address from its ID. A MAC derived from the IP address would be the
// same when the address is reused on another host, so stale neighbor entries would look valid.
func hardwareAddr(endpointID string) net.HardwareAddr {
	sum := sha256.Sum256([]byte(endpointID))
	mac := net.HardwareAddr(sum[:6])
	mac[0] = mac[0]&^1 | 2 // Make it a locally administered unicast address.
	return mac
}

func linkExists(name string) bool {
	_, err := netlink.LinkByName(name)
	return err == nil
}

// attach creates the veth pair for an endpoint, or completes the setup of an unfinished pair. The container
// side stays on the host until the engine moves it into the container.
func attach(id string, e Endpoint, siblings map[string]Endpoint, mtu int) error {
	host, peer := netkit.HostIface(id), netkit.PeerIface(id)
	mac, err := net.ParseMAC(e.MAC)
	if err != nil {
		return fmt.Errorf("endpoint %s: %w", id, err)
	}
	if !linkExists(peer) {
		// Either no pair exists, or the engine has already moved the container side of an old pair.
		if err := detach(id); err != nil {
			return err
		}
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.MTU = host, mtu
		veth := &netlink.Veth{LinkAttrs: attrs, PeerName: peer, PeerHardwareAddr: mac, PeerMTU: uint32(mtu)}
		if err := netlink.LinkAdd(veth); err != nil {
			return fmt.Errorf("add interface pair %s: %w", host, err)
		}
	}
	return connect(id, e, siblings)
}

// connect configures the host side of a veth pair as the router for the one container behind it.
func connect(id string, e Endpoint, siblings map[string]Endpoint) error {
	name := netkit.HostIface(id)
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	dual := e.IPv6.IsValid() && !netkit.IPv6Disabled()
	if err := errors.Join(tune(name), tuneIPv6(name, dual)); err != nil {
		return fmt.Errorf("interface %s: %w", name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring up %s: %w", name, err)
	}
	if err := netkit.EnsureGateway(); err != nil {
		return err
	}
	if err := neighbor(link, e.MAC, e); err != nil {
		return err
	}
	if err := setRoute(link, e, siblings); err != nil {
		return err
	}
	if dual {
		return connectIPv6(link, e)
	}
	return nil
}

// tune sets the sysctls on the host side of a container's interface, so that the host acts as the router for
// the container's whole network.
func tune(name string) error {
	v4 := []string{"net", "ipv4", "conf", name}
	return errors.Join(
		// The container reaches the rest of its subnet through the host.
		netkit.Sysctl("1", append(v4, "proxy_arp")...),
		netkit.Sysctl("0", "net", "ipv4", "neigh", name, "proxy_delay"),
		netkit.Sysctl("1", append(v4, "forwarding")...),
		// Replies to packets that the host sent from 127.0.0.1 arrive on this interface. The firewall drops
		// packets that the container itself sends to that address.
		netkit.Sysctl("1", append(v4, "route_localnet")...),
		// Use loose reverse path filtering, because a container on several networks may reply through an
		// interface other than the one that has the source address. The firewall validates its source
		// addresses instead.
		netkit.Sysctl("2", append(v4, "rp_filter")...),
		// When a container connects to itself through the routing mesh, its packets are routed back out of
		// the same interface. The host must not send ICMP redirects for them.
		netkit.Sysctl("0", append(v4, "send_redirects")...),
		netkit.Sysctl("0", append(v4, "accept_redirects")...),
	)
}

// detach removes an endpoint's veth pair, which also removes its route.
func detach(id string) error {
	for _, name := range []string{netkit.HostIface(id), netkit.PeerIface(id)} {
		link, err := netlink.LinkByName(name)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			continue
		}
		if err == nil {
			err = removeLink(link)
		}
		if err != nil && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("remove interface %s: %w", name, err)
		}
	}
	return nil
}

// repairLoop repairs container interfaces and routes that other programs have changed. It runs immediately when one
// of shoal's routes is removed, and also periodically.
func (p *Plugin) repairLoop(ctx context.Context) error {
	routes := make(chan netlink.RouteUpdate, 64)
	done := make(chan struct{})
	defer close(done)
	if err := netlink.RouteSubscribeWithOptions(routes, done, netlink.RouteSubscribeOptions{
		ErrorCallback: func(err error) { p.log.Debug("error while receiving route events", zap.Error(err)) },
	}); err != nil {
		p.log.Warn("cannot watch routes", zap.Error(err))
	}
	links := make(chan netlink.LinkUpdate, 64)
	if err := netlink.LinkSubscribeWithOptions(links, done, netlink.LinkSubscribeOptions{
		ErrorCallback: func(err error) { p.log.Debug("error while receiving interface events", zap.Error(err)) },
	}); err != nil {
		p.log.Warn("cannot watch interfaces", zap.Error(err))
	}
	changes := netkit.WatchChanges(fullRepairInterval)
	defer changes.Close()
	tick := time.NewTicker(repairInterval)
	defer tick.Stop()
	repaired := false
	p.repair()
	var taken <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			scope := repairUnreported
			if changes.Due() || !repaired {
				scope = repairAll
			}
			repaired = p.repairEndpoints(p.records.endpoints(), scope)
		case <-p.revisits:
			taken = time.After(interfaceMoveTime)
		case <-taken:
			taken = nil
			p.repair()
		case u, ok := <-links:
			if ok {
				p.linkChanged(u)
			} else {
				links = nil // The subscription has ended, but periodic repairs continue.
			}
		case u, ok := <-routes:
			if !ok {
				routes = nil // The subscription has ended, but periodic repairs continue.
			} else if u.Type == unix.RTM_DELROUTE && u.Protocol == netkit.RouteProtocol {
				p.repairEndpoints(endpointsThatNeed(u.Route, p.records.endpoints()), repairAll)
			}
		}
	}
}

// linkChanged completes the setup of a veth pair when the engine has brought up the container's side.
func (p *Plugin) linkChanged(u netlink.LinkUpdate) {
	attrs := u.Attrs()
	if u.Header.Type != unix.RTM_NEWLINK || attrs.OperState != netlink.OperUp || !strings.HasPrefix(attrs.Name, netkit.IfacePrefix) {
		return
	}
	for id, e := range p.records.endpoints() {
		if netkit.HostIface(id) != attrs.Name {
			continue
		}
		// The container may already have been removed. Otherwise the periodic repair tries again.
		if err := errors.Join(restoreNextHop(attrs.Index, e), p.loosenFilters(id, e)); err != nil {
			p.log.Debug("cannot complete the setup of a container's interface", zap.String("endpoint", id), zap.Error(err))
		}
	}
}

// endpointsThatNeed returns the endpoints that do not work without a route. Most routes are removed because a task
// has stopped on this node or another, which does not concern the other containers.
func endpointsThatNeed(r netlink.Route, all map[string]Endpoint) map[string]Endpoint {
	dst, ok := netkit.AnyPrefix(r.Dst)
	if !ok || dst.Addr() == netkit.Gateway {
		return all
	}
	iface := ""
	if dst.Addr().IsLoopback() { // Each interface has its own route to ::1.
		if link, err := netlink.LinkByIndex(r.LinkIndex); err == nil {
			iface = link.Attrs().Name
		}
	}
	found := map[string]Endpoint{}
	for id, e := range all {
		if dst.Addr() == e.Addr.Addr() || dst.Addr() == e.IPv6 || iface == netkit.HostIface(id) {
			found[id] = e
		}
	}
	return found
}

// repairScope says how much of an endpoint a repair sets again.
type repairScope int

const (
	repairAll repairScope = iota
	// repairUnreported covers what can change without an event on the host: sysctls, the proxy entry of the IPv6 next
	// hop, and the container's own routes.
	repairUnreported
)

func (p *Plugin) repair() { p.repairEndpoints(p.records.endpoints(), repairAll) }

// repairEndpoints repairs the endpoints, and reports whether all repairs succeeded.
func (p *Plugin) repairEndpoints(endpoints map[string]Endpoint, scope repairScope) bool {
	ok := true
	for id := range endpoints {
		if err := p.repairOne(id, scope); err != nil {
			p.log.Warn("cannot repair a container's interface", zap.String("endpoint", id), zap.Error(err))
			ok = false
		}
	}
	return ok
}

// repairOne repairs the interface and routes of one endpoint. It reads the endpoint again under the lock,
// because the container may have left the network.
func (p *Plugin) repairOne(id string, scope repairScope) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, ok := p.records.endpoint(id)
	if !ok || e.Sandbox == "" {
		return nil
	}
	link, err := netlink.LinkByName(netkit.HostIface(id))
	switch {
	case errors.As(err, &netlink.LinkNotFoundError{}):
		return nil
	case err != nil:
		return fmt.Errorf("find interface %s: %w", netkit.HostIface(id), err)
	case scope == repairAll:
		err = connect(id, e, p.siblings(id, e))
	default:
		err = restoreUnreported(link.Attrs(), e)
	}
	return errors.Join(err, p.addRoutes(id, e), p.loosenFilters(id, e))
}

// restoreUnreported is the part of connect whose results can change without an event.
func restoreUnreported(link *netlink.LinkAttrs, e Endpoint) error {
	dual := e.IPv6.IsValid() && !netkit.IPv6Disabled()
	if err := errors.Join(tune(link.Name), tuneIPv6(link.Name, dual)); err != nil || !dual {
		return err
	}
	return restoreNextHop(link.Index, e)
}
