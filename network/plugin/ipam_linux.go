package plugin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Keys of the engine's IPAM protocol.
const (
	requestType    = "RequestAddressType"
	requestGateway = "com.docker.network.gateway"
)

type requestPoolRequest struct {
	Pool    string
	Options map[string]string
	V6      bool
}

// requestPool accepts a subnet that the managers chose, or the address pool that they allocate a network's
// subnets from. The returned pool ID contains everything that later calls need, so nothing is stored.
func (p *Plugin) requestPool(req requestPoolRequest) (any, error) {
	id := req.Options[OptionNetworkID]
	if id == "" {
		return nil, fmt.Errorf("IPAM driver %s only assigns addresses to networks that the cluster creates", Driver)
	}
	subnet, err := netip.ParsePrefix(req.Pool)
	switch {
	case req.V6 && (err != nil || !subnet.Addr().Is6() || subnet.Bits() > api.IPv6Bits):
		return nil, fmt.Errorf("network %s: %q is not an IPv6 prefix of up to %d bits", id, req.Pool, api.IPv6Bits)
	case !req.V6 && (err != nil || !subnet.Addr().Is4()):
		return nil, fmt.Errorf("network %s: %q is not an IPv4 subnet", id, req.Pool)
	}
	subnet = subnet.Masked()
	return map[string]any{"PoolID": id + "@" + subnet.String(), "Pool": subnet.String(), "Data": map[string]string{}}, nil
}

type requestAddressRequest struct {
	PoolID  string
	Address string
	Options map[string]string
}

// addressRequestTimeout is how long a container's start waits for an IP address from the managers. Engines stop waiting for
// a driver after 30 seconds.
const addressRequestTimeout = 15 * time.Second

// requestAddress gets an IP address from the managers, because an engine does not know which addresses other
// nodes use. A task requests the address that it was already assigned.
func (p *Plugin) requestAddress(req requestAddressRequest) (any, error) {
	networkID, pool, _ := strings.Cut(req.PoolID, "@")
	subnet, err := netip.ParsePrefix(pool)
	if err != nil {
		return nil, fmt.Errorf("address pool %q was not created by this driver", req.PoolID)
	}
	var want netip.Addr
	if req.Address != "" {
		if want, err = netip.ParseAddr(req.Address); err != nil || !subnet.Contains(want) {
			return nil, fmt.Errorf("address %q is not in %s", req.Address, subnet)
		}
	}
	switch gateway := req.Options[requestType] == requestGateway; {
	case gateway && !want.IsValid():
		// Docker engines record one gateway address per network, but that address is not used. Each container
		// gets its gateway from the network driver's response when the container joins the network.
		return address(subnet.Addr().Next(), subnet), nil
	case !gateway && subnet.Addr().Is6():
		return p.requestIPv6(networkID, subnet, want, req.Options[requestMAC])
	case gateway, want.IsValid() && p.addrs == nil:
		return address(want, subnet), nil
	case p.addrs == nil:
		return nil, fmt.Errorf("no address was given for a container on %s: containers are attached to this network by the cluster", subnet)
	}
	if want.IsValid() && p.taken(want) {
		return nil, fmt.Errorf("address %s: Address already in use by a container that runs on this node", want)
	}
	ctx, cancel := context.WithTimeout(context.Background(), addressRequestTimeout)
	defer cancel()
	given, err := p.addrs.Request(ctx, networkID, want)
	if err != nil {
		return nil, err
	}
	if !p.records.takes(networkID, subnet, given.Addr()) {
		// With an address outside the known pools, the engine would not reconnect the container to this
		// network after a restart.
		p.addrs.Release(networkID, given.Addr())
		return nil, fmt.Errorf("the managers assigned %s, which is outside the subnets that this node's engine knows for the "+
			"network: the network gained a subnet after it was created on this node, and it is recreated once no container on "+
			"this node uses it", given.Addr())
	}
	p.pairs.add(pairKey{networkID, req.Options[requestMAC]}, given.Addr())
	return address(given.Addr(), p.onLink(given, subnet)), nil
}

// onLink returns the on-link subnet for a container's IP address. The pool may be larger than that subnet,
// and until the managers have sent a node state, the address comes without a subnet.
func (p *Plugin) onLink(given, pool netip.Prefix) netip.Prefix {
	if !given.IsSingleIP() {
		return given
	}
	if own, _ := p.subnetsAround(given.Addr()); own.IsValid() {
		return own
	}
	return pool
}

type releaseAddressRequest struct{ PoolID, Address string }

func (p *Plugin) releaseAddress(req releaseAddressRequest) (any, error) {
	networkID, _, _ := strings.Cut(req.PoolID, "@")
	if a, err := netip.ParseAddr(req.Address); err == nil && a.Is4() && p.addrs != nil {
		p.addrs.Release(networkID, a)
	}
	return struct{}{}, nil
}

// InUse lists the IP addresses of all local containers on cluster networks. It uses both the driver's records
// and the kernel's routes, so that no running container loses its address even if the records are lost.
func (p *Plugin) InUse() (map[netip.Addr]bool, error) {
	used := map[netip.Addr]bool{}
	for _, e := range p.records.endpoints() {
		used[e.Addr.Addr()] = true
	}
	return used, routed(used)
}

// routed adds to the set every IP address that has a route to a container interface.
func routed(to map[netip.Addr]bool) error {
	links, err := netkit.Dump(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	ours := map[int]bool{}
	for _, l := range links {
		ours[l.Attrs().Index] = strings.HasPrefix(l.Attrs().Name, netkit.IfacePrefix)
	}
	routes, err := netkit.Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Protocol: netkit.RouteProtocol}, netlink.RT_FILTER_PROTOCOL)
	})
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		leads := ours[r.LinkIndex] || slices.ContainsFunc(r.MultiPath, func(h *netlink.NexthopInfo) bool { return ours[h.LinkIndex] })
		if r.Dst == nil || !leads {
			continue
		}
		if dst, ok := netkit.Prefix(r.Dst); ok && dst.IsSingleIP() {
			to[dst.Addr()] = true
		}
	}
	return nil
}

// taken reports whether a running container has the given IP address. It checks the driver's records and, in
// case they were lost, the kernel's route. A second container with the same address would take over the first
// container's route. A veth pair that a crashed engine left unfinished does not count, because no container
// has its other side.
func (p *Plugin) taken(addr netip.Addr) bool {
	for id, e := range p.records.endpoints() {
		if e.Addr.Addr() == addr && e.Sandbox != "" && linkExists(netkit.HostIface(id)) && !linkExists(netkit.PeerIface(id)) {
			return true
		}
	}
	routes, err := netlink.RouteGet(addr.AsSlice())
	if err != nil {
		return false // There is no route to the address.
	}
	for _, r := range routes {
		link, err := netlink.LinkByIndex(r.LinkIndex)
		if err != nil {
			continue // The interface was removed in the meantime.
		}
		if id, ours := strings.CutPrefix(link.Attrs().Name, netkit.IfacePrefix); ours && !linkExists(netkit.PeerIface(id)) {
			return true
		}
	}
	return false
}

func address(a netip.Addr, subnet netip.Prefix) map[string]any {
	return map[string]any{"Address": netip.PrefixFrom(a, subnet.Bits()).String(), "Data": map[string]string{}}
}
