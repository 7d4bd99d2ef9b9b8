package inuse

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Engine returns the IP ranges of the container engine's local networks.
type Engine func(context.Context) ([]api.Range, error)

// Find returns the IP ranges that this host uses outside the cluster's networks.
func Find(ctx context.Context, engine Engine) ([]api.Range, error) {
	host, err := hostRanges()
	if err != nil {
		return nil, err
	}
	networks, err := engine(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the engine's networks: %w", err)
	}
	return merge(append(host, networks...), maxRanges), nil
}

// hostRanges returns the IP ranges of the host's interfaces, whether up or down, and of the routes in all
// routing tables.
func hostRanges() (all []api.Range, err error) {
	links, err := netkit.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	names := map[int]string{}
	for _, l := range links {
		if name := l.Attrs().Name; !ownInterface(name) {
			names[l.Attrs().Index] = name
		}
	}
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		name, others := names[a.LinkIndex]
		net := a.IPNet
		if a.Peer != nil { // On a point-to-point link, a.IPNet contains only the host's own address.
			net = a.Peer
		}
		if p, ok := netkit.AnyPrefix(net); ok && others {
			all = append(all, api.Range{Prefix: p, Use: api.RangeLink, Owner: "interface " + name})
		}
	}
	routes, err := routeRanges(names)
	return append(all, routes...), err
}

func ownInterface(name string) bool {
	return strings.HasPrefix(name, netkit.IfacePrefix) || strings.HasPrefix(name, netkit.Tunnel) || name == netkit.WireGuard || name == netkit.Underlay
}

// maxRoutes is the maximum number of routes that are read. A host with more routes is an internet router, and
// its remaining routes are for public addresses.
const maxRoutes = 100_000

func routeRanges(names map[int]string) ([]api.Range, error) {
	return netkit.Dump(func() (all []api.Range, err error) {
		// The filter names no routing table, so it matches all tables.
		err = netlink.RouteListFilteredIter(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
			p, ok := netkit.AnyPrefix(r.Dst)
			if !ok || p.Bits() == 0 || r.Type != unix.RTN_UNICAST || r.Protocol == netkit.RouteProtocol {
				return true
			}
			index := r.LinkIndex
			if len(r.MultiPath) > 0 {
				index = r.MultiPath[0].LinkIndex
			}
			if name, others := names[index]; others {
				all = append(all, api.Range{Prefix: p, Use: api.RangeRoute, Owner: "route by " + name})
			}
			return len(all) < maxRoutes
		})
		if errors.Is(err, unix.EINTR) {
			all = nil
		}
		return all, err
	})
}
