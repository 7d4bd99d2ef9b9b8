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

	"shoal/network/netkit"
)

// tunnelID is the VNI of the VXLAN between all nodes. It is the number of a cluster's first
// network, ingress, and stays the same when the user replaces that network: changing it
// would disconnect the nodes for a moment.
const tunnelID = 4096

// end is the desired configuration of this node's end of a tunnel.
type end struct {
	device  *netlink.Vxlan
	others  []other
	carries []netkit.Family // IPv4, and perhaps IPv6
}

// other is another node's end of the tunnel.
type other struct {
	mac  string
	hop  netip.Addr // next hop in routes
	addr netip.Addr // destination of the tunnel's packets
}

// plainEnd returns the end of an unencrypted tunnel, whose state s is; nil without peers. The device learns
// no addresses from received packets: the managers define where tasks are.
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
	if here[t.Local] && (name == netkit.SecondTunnel || !t.Former.IsValid()) { // otherwise it is behind NAT or has two addresses, and the kernel chooses
		e.device.SrcAddr = t.Local.AsSlice()
	} else if t.Local.Is6() {
		e.device.Group = net.IPv6unspecified // says only which IP version it is
	}
	for _, p := range t.Peers {
		e.others = append(e.others, other{string(netkit.TunnelMAC(p.identity())), p.hop(), p.Addr})
	}
	return e, nil
}

// setEnd creates or updates a tunnel's device, with an entry for each other end, or removes
// it if e is nil. It returns the device's index.
func setEnd(name string, e *end) (index int, err error) {
	link, err := findTunnel(name)
	if err != nil {
		return 0, err
	}
	if e == nil {
		if link == nil {
			return 0, nil
		}
		return 0, removeTunnel(link)
	}
	want := e.device
	if link != nil && !sameDevice(link, want) {
		if err := removeTunnel(link); err != nil {
			return 0, err
		}
		link = nil
	}
	if link == nil {
		if err := netlink.LinkAdd(want); err != nil {
			return 0, fmt.Errorf("add tunnel %s on UDP port %d: %w", want.Name, want.Port, err)
		}
		if link, err = findTunnel(name); err != nil || link == nil {
			return 0, errors.Join(errors.New("tunnel is gone as soon as it was made"), err)
		}
	}
	if err := tuneTunnel(link, want, slices.Contains(e.carries, netkit.IPv6)); err != nil {
		return 0, err
	}
	if err := setForwarding(link, e); err != nil {
		return 0, err
	}
	return link.Attrs().Index, setNeighbors(link, e)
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

// sameDevice compares the attributes that cannot change in place.
func sameDevice(link netlink.Link, want *netlink.Vxlan) bool {
	have, ok := link.(*netlink.Vxlan)
	return ok && have.VxlanId == want.VxlanId && have.Port == want.Port &&
		(have.SrcAddr.Equal(want.SrcAddr) || changeable(have, want)) &&
		!have.Learning && !have.FlowBased && !have.Proxy && have.Group == nil && have.VtepDevIndex == want.VtepDevIndex
}

func tuneTunnel(link netlink.Link, want *netlink.Vxlan, ipv6 bool) error {
	name, have := want.Name, link.Attrs()
	// First: packets sent from the old address are lost.
	if v, ok := link.(*netlink.Vxlan); ok && !v.SrcAddr.Equal(want.SrcAddr) {
		if err := setSource(v, want.SrcAddr); err != nil {
			return err
		}
	}
	// Before disable_ipv6: below IPv6's minimum MTU, the kernel forgets that setting.
	if have.MTU != want.MTU {
		if err := netlink.LinkSetMTU(link, want.MTU); err != nil {
			return fmt.Errorf("set tunnel's MTU to %d: %w", want.MTU, err)
		}
	}
	v4 := []string{"net", "ipv4", "conf", name}
	err := errors.Join(
		netkit.Sysctl("1", append(v4, "forwarding")...),
		// Replies to what the host sent from 127.0.0.1 arrive here.
		netkit.Sysctl("1", append(v4, "route_localnet")...),
		// Clients' packets arrive here, but only their mark routes replies back this way:
		// the reverse path check must respect it.
		netkit.Sysctl("1", append(v4, "src_valid_mark")...),
		netkit.Sysctl("0", append(v4, "send_redirects")...),
		netkit.Sysctl("0", append(v4, "accept_redirects")...),
	)
	// Without IPv6 networks, the tunnel carries no IPv6, so that none needs to be filtered.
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

// carried returns the IP versions of the packets that a tunnel with an MTU carries.
func (s State) carried(mtu int) []netkit.Family {
	if len(s.IPv6) == 0 || mtu < netkit.MinIPv6MTU {
		return []netkit.Family{netkit.IPv4}
	}
	return []netkit.Family{netkit.IPv4, netkit.IPv6}
}

// underlayMTU returns the largest packet size that reaches every peer, counted with a header of IPv4.
func underlayMTU(t Tunnel) (int, error) {
	least := 0
	links := map[int]int{}
	for _, p := range t.Peers {
		routes, err := netlink.RouteGet(p.Addr.AsSlice())
		if err != nil || len(routes) == 0 {
			continue // unreachable peers limit nothing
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

// minMTU leaves room for 576 bytes, which every IPv4 host must accept.
const minMTU = 576 + netkit.TunnelOverhead

// reachable omits peers at an address that this host has itself, as when it took over the
// address of a node that managers still list.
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
