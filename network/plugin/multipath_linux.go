package plugin

import (
	"errors"
	"fmt"
	"maps"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// A container on several networks has one interface per network. It may send a reply from its address on one
// network through the interface of another, because its routes decide and engines set them up in any order.
// The firewall requires that the route to a packet's source address uses the interface that the packet
// arrived on. The host's route to each address is therefore a multipath route over all of the container's
// interfaces. The address's own interface carries nearly all packets, and the other interfaces are included
// only to pass that check.

// ownWeight is the multipath weight of the interface that an address belongs to. It is the kernel's maximum
// weight, and the container's other interfaces have weight 1.
const ownWeight = 256

// siblings returns the other endpoints of the same container, keyed by endpoint ID.
func (p *Plugin) siblings(id string, e Endpoint) map[string]Endpoint {
	out := map[string]Endpoint{}
	if e.Sandbox == "" {
		return out
	}
	for other, o := range p.records.endpoints() {
		if other != id && o.Sandbox == e.Sandbox && linkExists(netkit.HostIface(other)) {
			out[other] = o
		}
	}
	return out
}

// setRoute sets the host's route to a container's IPv4 address.
func setRoute(link netlink.Link, e Endpoint, siblings map[string]Endpoint) error {
	route, err := multipathRoute(link, e, siblings)
	if err != nil {
		return err
	}
	// Replace any existing route, because an interface left by a crashed container must not keep the address.
	if err := netlink.RouteReplace(route); err != nil {
		return fmt.Errorf("route %s to %s: %w", e.Addr.Addr(), link.Attrs().Name, err)
	}
	return nil
}

// multipathRoute returns the host's route to a container's IP address over all of the container's existing
// interfaces.
func multipathRoute(link netlink.Link, e Endpoint, siblings map[string]Endpoint) (*netlink.Route, error) {
	route := &netlink.Route{Dst: netkit.Host(e.Addr.Addr()), Scope: netlink.SCOPE_LINK, Protocol: netkit.RouteProtocol}
	own := link.Attrs().Index
	hops := []*netlink.NexthopInfo{{LinkIndex: own, Hops: ownWeight - 1}}
	for id, s := range siblings {
		other, err := netlink.LinkByName(netkit.HostIface(id))
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find interface %s: %w", netkit.HostIface(id), err)
		}
		if other.Attrs().Flags&net.FlagUp == 0 {
			continue // The kernel rejects a route over an interface that is down. The repair of that interface adds it later.
		}
		if err := neighbor(other, s.MAC, e); err != nil {
			return nil, err
		}
		hops = append(hops, &netlink.NexthopInfo{LinkIndex: other.Attrs().Index})
	}
	if len(hops) == 1 {
		route.LinkIndex = own
	} else {
		route.MultiPath = hops
	}
	return route, nil
}

// neighbor adds the neighbor entry for a container's IP address on one of its interfaces. The entry is
// permanent because the container does not always answer ARP requests: without a default route, it has no
// route to the sender.
func neighbor(link netlink.Link, mac string, e Endpoint) error {
	hw, err := net.ParseMAC(mac)
	if err != nil {
		return fmt.Errorf("interface %s: %w", link.Attrs().Name, err)
	}
	n := &netlink.Neigh{
		LinkIndex: link.Attrs().Index, Family: unix.AF_INET, State: netlink.NUD_PERMANENT,
		IP: e.Addr.Addr().AsSlice(), HardwareAddr: hw,
	}
	if err := netlink.NeighSet(n); err != nil {
		return fmt.Errorf("neighbor %s on %s: %w", e.Addr.Addr(), link.Attrs().Name, err)
	}
	return nil
}

// addSiblingRoutes adds a container's new interface to the multipath routes for the container's other IP addresses.
func addSiblingRoutes(id string, e Endpoint, siblings map[string]Endpoint) error {
	all := maps.Clone(siblings)
	all[id] = e
	return reconnect(all, id)
}

// removeSiblingRoutes undoes addSiblingRoutes. Call it before removing the interface, because the kernel
// removes a whole multipath route when any of its interfaces is removed.
func removeSiblingRoutes(siblings map[string]Endpoint) error { return reconnect(siblings, "") }

// reconnect sets the host's routes to the IP addresses of all of a container's network endpoints. It skips
// the endpoint whose ID is given in the parameter "except".
func reconnect(all map[string]Endpoint, except string) error {
	var errs []error
	for id, e := range all {
		if id == except {
			continue
		}
		rest := maps.Clone(all)
		delete(rest, id)
		link, err := netlink.LinkByName(netkit.HostIface(id))
		if err == nil && link.Attrs().Flags&net.FlagUp != 0 {
			err = setRoute(link, e, rest)
		} else {
			err = connect(id, e, rest)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
