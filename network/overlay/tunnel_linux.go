package overlay

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// tunnelID is the VNI of the VXLAN tunnel between all nodes. It equals the VNI of the ingress network, which
// is a cluster's first network. It stays the same if the user replaces that network, because changing it
// would briefly disconnect the nodes.
const tunnelID = 4096

// end is the desired configuration of this node's tunnel endpoint.
type end struct {
	device  *netlink.Vxlan
	others  []remoteEnd
	carries []netkit.Family // the IP versions that the tunnel carries: IPv4, and possibly IPv6
}

// remoteEnd is the tunnel endpoint of another node.
type remoteEnd struct {
	mac  string
	hop  netip.Addr // the next hop that routes to the node use
	addr netip.Addr // the destination address of the encapsulated packets
}

// plainEnd returns this node's endpoint of the named unencrypted tunnel, or nil if the tunnel has no peers. s
// must be the state for that tunnel. The VXLAN device does not learn addresses from received packets, because
// the managers define where tasks are.
func (s State) plainEnd(name string) (*end, error) {
	t := s.Tunnel
	if len(t.Peers) == 0 {
		return nil, nil
	}
	mtu, err := underlayMTU(t)
	if err != nil {
		return nil, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = name, mtu-netkit.TunnelOverhead, netkit.TunnelMAC(t.identity())
	e := &end{device: &netlink.Vxlan{LinkAttrs: attrs, VxlanId: tunnelID, Port: int(t.Port), Learning: false}, carries: s.carried(attrs.MTU)}
	here, err := ownAddrs()
	if err != nil {
		return nil, err
	}
	// Set the tunnel's source address only if this host has that address and uses no other. If the node is
	// behind NAT or has two addresses, the kernel chooses the source address.
	if here[t.Local] && (name == netkit.SecondTunnel || !t.Former.IsValid()) {
		e.device.SrcAddr = t.Local.AsSlice()
	} else if t.Local.Is6() {
		e.device.Group = net.IPv6unspecified // The unspecified address only tells the kernel which IP version to use.
	}
	for _, p := range t.Peers {
		e.others = append(e.others, remoteEnd{string(netkit.TunnelMAC(p.identity())), p.hop(), p.Addr})
	}
	return e, nil
}

// tunnelDevice is a tunnel device that is ready for its routes.
type tunnelDevice struct {
	index      int        // the interface index, or 0 if there is no device
	formerHops []neighbor // the neighbor entries to remove after the routes have been replaced
}

// setEnd creates or updates a tunnel device, with entries for the endpoints of all other nodes. If e is nil,
// it removes the device.
func setEnd(name string, e *end) (tunnelDevice, error) {
	link, err := findTunnel(name)
	if err != nil {
		return tunnelDevice{}, err
	}
	if e == nil {
		if link == nil {
			return tunnelDevice{}, nil
		}
		return tunnelDevice{}, removeTunnel(link)
	}
	want := e.device
	if link != nil && !sameDevice(link, want) {
		if err := removeTunnel(link); err != nil {
			return tunnelDevice{}, err
		}
		link = nil
	}
	if link == nil {
		if err := netlink.LinkAdd(want); err != nil {
			return tunnelDevice{}, fmt.Errorf("add tunnel %s on UDP port %d: %w", want.Name, want.Port, err)
		}
		if link, err = findTunnel(name); err != nil || link == nil {
			return tunnelDevice{}, errors.Join(errors.New("the tunnel disappeared right after it was created"), err)
		}
	}
	if err := tuneTunnel(link, want, slices.Contains(e.carries, netkit.IPv6)); err != nil {
		return tunnelDevice{}, err
	}
	if err := setForwarding(link, e); err != nil {
		return tunnelDevice{}, err
	}
	formerHops, err := addNextHops(link, e)
	return tunnelDevice{index: link.Attrs().Index, formerHops: formerHops}, err
}

func findTunnel(name string) (netlink.Link, error) {
	link, err := netlink.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find tunnel %s: %w", name, err)
	}
	return link, nil
}

func removeTunnel(link netlink.Link) error {
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove tunnel: %w", err)
	}
	return nil
}

// sameDevice compares the attributes of a VXLAN device that cannot be changed without recreating the device.
func sameDevice(link netlink.Link, want *netlink.Vxlan) bool {
	have, ok := link.(*netlink.Vxlan)
	return ok && have.VxlanId == want.VxlanId && have.Port == want.Port &&
		(have.SrcAddr.Equal(want.SrcAddr) || changeable(have, want)) &&
		!have.Learning && !have.FlowBased && !have.Proxy && have.Group == nil && have.VtepDevIndex == want.VtepDevIndex
}

func tuneTunnel(link netlink.Link, want *netlink.Vxlan, ipv6 bool) error {
	name, have := want.Name, link.Attrs()
	// Change the source address first, because packets that are sent from the old address are lost.
	if v, ok := link.(*netlink.Vxlan); ok && !v.SrcAddr.Equal(want.SrcAddr) {
		if err := setSource(v, want.SrcAddr); err != nil {
			return err
		}
	}
	// Set the MTU before disable_ipv6, because the kernel forgets that setting while the MTU is below the
	// IPv6 minimum.
	if have.MTU != want.MTU {
		if err := netlink.LinkSetMTU(link, want.MTU); err != nil {
			return fmt.Errorf("set tunnel's MTU to %d: %w", want.MTU, err)
		}
	}
	v4 := []string{"net", "ipv4", "conf", name}
	err := errors.Join(
		netkit.Sysctl("1", append(v4, "forwarding")...),
		// Replies to packets that the host sent from 127.0.0.1 arrive on this interface.
		netkit.Sysctl("1", append(v4, "route_localnet")...),
		// Client packets arrive on this interface, but replies are routed back through it only because of
		// their mark. The reverse path check must therefore take the mark into account.
		netkit.Sysctl("1", append(v4, "src_valid_mark")...),
		netkit.Sysctl("0", append(v4, "send_redirects")...),
		netkit.Sysctl("0", append(v4, "accept_redirects")...),
	)
	// If no network has IPv6, disable IPv6 on the tunnel, so that no IPv6 filtering is needed.
	err = errors.Join(err, netkit.TuneIPv6(name, ipv6))
	if err == nil && !bytes.Equal(have.HardwareAddr, want.HardwareAddr) {
		err = netlink.LinkSetHardwareAddr(link, want.HardwareAddr)
	}
	if err == nil && have.Flags&net.FlagUp == 0 {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("set up tunnel: %w", err)
	}
	return nil
}

// carried returns the IP versions that a tunnel with the given MTU can carry.
func (s State) carried(mtu int) []netkit.Family {
	if len(s.IPv6) == 0 || mtu < netkit.MinIPv6MTU {
		return []netkit.Family{netkit.IPv4}
	}
	return []netkit.Family{netkit.IPv4, netkit.IPv6}
}

// underlayMTU returns the largest packet size that reaches every peer, assuming an outer IPv4 header.
func underlayMTU(t Tunnel) (int, error) {
	least := 0
	links := map[int]int{}
	for _, p := range t.Peers {
		routes, err := netlink.RouteGet(p.Addr.AsSlice())
		if err != nil || len(routes) == 0 {
			continue // Unreachable peers do not limit the MTU.
		}
		mtu := routes[0].MTU
		if mtu == 0 {
			i := routes[0].LinkIndex
			if _, known := links[i]; !known {
				link, err := netlink.LinkByIndex(i)
				if err != nil {
					return 0, fmt.Errorf("find the interface towards %s: %w", p.Addr, err)
				}
				links[i] = link.Attrs().MTU
			}
			mtu = links[i]
		}
		if p.Addr.Is6() {
			mtu -= netkit.IPv6Overhead
		}
		if least == 0 || mtu < least {
			least = mtu
		}
	}
	if least == 0 && t.Local.Is6() {
		return netkit.DefaultMTU - netkit.IPv6Overhead, nil
	}
	if least == 0 {
		return netkit.DefaultMTU, nil
	}
	return max(least, minMTU), nil
}

// minMTU is the smallest MTU between nodes that leaves room for inner packets of 576 bytes, which every IPv4
// host must accept.
const minMTU = 576 + netkit.TunnelOverhead

// reachable returns the tunnel without the peers whose address belongs to this host. That happens when this
// host has taken over the address of a node that the managers still list.
func (t Tunnel) reachable() (Tunnel, error) {
	if len(t.Peers) == 0 {
		return t, nil
	}
	own, err := ownAddrs()
	if err != nil {
		return t, err
	}
	t.Peers = slices.DeleteFunc(slices.Clone(t.Peers), func(p Peer) bool { return own[p.Addr] })
	t.Remotes = slices.DeleteFunc(slices.Clone(t.Remotes), func(r Remote) bool { return own[r.Via] })
	return t, nil
}

func ownAddrs() (map[netip.Addr]bool, error) {
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	own := map[netip.Addr]bool{}
	for _, a := range addrs {
		if p, ok := netkit.AnyPrefix(a.IPNet); ok {
			own[p.Addr()] = true
		}
	}
	return own, nil
}
