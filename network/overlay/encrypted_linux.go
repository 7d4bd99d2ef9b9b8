package overlay

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"shoal/network/netkit"
	"shoal/network/wireguard"
)

// encryptedID is the VNI of the encrypted tunnel.
const encryptedID = tunnelID + 1

// WirePort is WireGuard's UDP port: the one after the tunnel's.
func WirePort(tunnel uint16) uint16 { return tunnel + 1 }

// minWireGuardMTU is IPv6's minimum: with less, WireGuard's device has no addresses.
const minWireGuardMTU = 1280

// setEncryptedTunnel sets up the tunnel and routes of encrypted networks, or removes them
// if there are none. If WireGuard's device disappears, the kernel removes the tunnel and
// its routes with it, so no packet takes another route.
func (o *Overlay) setEncryptedTunnel(s State) error {
	if o.wire == nil {
		return nil
	}
	if !s.encrypts() {
		if _, err := setEnd(netkit.EncryptedTunnel, nil); err != nil {
			return err
		}
		return o.wire.Remove()
	}
	mtu, err := s.Tunnel.wireMTU()
	if err != nil {
		return err
	}
	lower, err := o.wire.Set(s.wireConfig(mtu))
	if err != nil {
		return err
	}
	end := s.encryptedEnd(lower, mtu)
	device, err := setEnd(netkit.EncryptedTunnel, end)
	if err != nil {
		return err
	}
	return end.setRoutes(s.traffic(true), device)
}

func (t Tunnel) wireMTU() (int, error) {
	path, err := underlayMTU(t)
	if err != nil {
		return 0, err
	}
	const overhead = netkit.WireGuardOverhead
	if path-overhead < minWireGuardMTU {
		header := 0
		if t.overIPv6() {
			header = netkit.IPv6Overhead
		}
		return 0, fmt.Errorf("the way to other nodes takes packets of %d bytes, and encrypted networks need %d", path+header, minWireGuardMTU+overhead+header)
	}
	return path - overhead, nil
}

// wireConfig has a peer for each key of each other node, so that a new key is known before
// it is used.
func (s State) wireConfig(mtu int) wireguard.Config {
	c := wireguard.Config{Private: s.Keys.Private, Own: s.Keys.Own, Port: WirePort(s.Tunnel.Port), MTU: mtu}
	for _, p := range s.Tunnel.Peers {
		for _, k := range p.keys() {
			if k != (wireguard.Key{}) {
				c.Peers = append(c.Peers, wireguard.Peer{Key: k, Endpoint: netip.AddrPortFrom(p.Addr, WirePort(s.Tunnel.Port))})
			}
		}
	}
	return c
}

// encryptedEnd returns this node's end of the encrypted tunnel. Its packets go to
// link-local addresses on WireGuard's device, so they cannot leave by another.
func (s State) encryptedEnd(lower, mtu int) *end {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = netkit.EncryptedTunnel, mtu-netkit.InnerOverhead, netkit.EncryptedMAC(s.Tunnel.identity())
	e := &end{carries: s.carried(attrs.MTU), device: &netlink.Vxlan{
		LinkAttrs: attrs, VxlanId: encryptedID, Port: int(s.Tunnel.Port), Learning: false,
		VtepDevIndex: lower, SrcAddr: wireguard.Address(s.Keys.Own[0]).AsSlice(),
	}}
	for _, p := range s.Tunnel.Peers {
		if p.Key != (wireguard.Key{}) {
			e.others = append(e.others, other{string(netkit.EncryptedMAC(p.identity())), p.hop(), wireguard.Address(p.Key)})
		}
	}
	return e
}

// changeable reports whether a tunnel's source address can change in place. The encrypted
// tunnel's changes with the node's key, and the plain one's is given up for a WireGuard network between
// the nodes. Neither must cost it its routes.
func changeable(have, want *netlink.Vxlan) bool {
	return have.SrcAddr.To4() != nil && want.SrcAddr == nil && want.Group == nil ||
		want.VtepDevIndex != 0 && len(have.SrcAddr) == net.IPv6len && len(want.SrcAddr) == net.IPv6len
}

// setSource changes only the source address of a tunnel: the kernel refuses requests with
// attributes that cannot change, even if they have the same value.
func setSource(link *netlink.Vxlan, source net.IP) error {
	req := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK)
	msg := nl.NewIfInfomsg(unix.AF_UNSPEC)
	msg.Index = int32(link.Attrs().Index)
	req.AddData(msg)
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("vxlan"))
	attribute := nl.IFLA_VXLAN_LOCAL6
	if source == nil {
		attribute, source = nl.IFLA_VXLAN_LOCAL, net.IPv4zero.To4()
	}
	info.AddRtAttr(nl.IFLA_INFO_DATA, nil).AddRtAttr(attribute, source)
	req.AddData(info)
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("set the address that %s sends from to %s: %w", link.Attrs().Name, source, err)
	}
	if link.VtepDevIndex == 0 {
		return nil // entries that change get the new source, and the others need the old one
	}
	// Each forwarding entry caches its route, and with it the source address, until that
	// route is replaced.
	inside := netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfe, 0x80}), 64)
	route := &netlink.Route{
		LinkIndex: link.VtepDevIndex, Dst: netkit.IPNet(inside), Table: unix.RT_TABLE_MAIN,
		Protocol: unix.RTPROT_KERNEL, Priority: kernelMetric,
	}
	if err := netlink.RouteReplace(route); err != nil {
		return fmt.Errorf("have %s look for its ways again: %w", link.Attrs().Name, err)
	}
	return nil
}

// kernelMetric is the metric of the routes that the kernel adds with IPv6 addresses.
const kernelMetric = 256
