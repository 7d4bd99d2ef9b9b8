package overlay

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// encryptedID is the VXLAN ID (VNI) of the encrypted tunnel.
const encryptedID = tunnelID + 1

// WirePort returns WireGuard's UDP port, which is the VXLAN tunnel's port plus one.
func WirePort(tunnel uint16) uint16 { return tunnel + 1 }

// minWireGuardMTU is the minimum MTU of IPv6. With a smaller MTU, the WireGuard device cannot have its IPv6
// addresses.
const minWireGuardMTU = 1280

// setEncryptedTunnel sets up the tunnel and the routes for encrypted networks, or removes them if the node
// has no encrypted networks. If the WireGuard device disappears, the kernel removes the tunnel and its routes
// too, so packets never leave by an unencrypted route.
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
		return 0, fmt.Errorf("the path to other nodes has an MTU of %d bytes, but encrypted networks need %d", path+header, minWireGuardMTU+overhead+header)
	}
	return path - overhead, nil
}

// wireConfig returns the WireGuard configuration. It has one peer for each key of each other node, so that a
// node's next key is already known when the node starts to use it.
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

// encryptedEnd returns this node's endpoint of the encrypted tunnel. The tunnel's packets go to link-local
// addresses on the WireGuard device, so they cannot leave through any other interface.
func (s State) encryptedEnd(lower, mtu int) *end {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = netkit.EncryptedTunnel, mtu-netkit.InnerOverhead, netkit.EncryptedMAC(s.Tunnel.identity())
	e := &end{carries: s.carried(attrs.MTU), device: &netlink.Vxlan{
		LinkAttrs: attrs, VxlanId: encryptedID, Port: int(s.Tunnel.Port), Learning: false,
		VtepDevIndex: lower, SrcAddr: wireguard.Address(s.Keys.Own[0]).AsSlice(),
	}}
	for _, p := range s.Tunnel.Peers {
		if p.Key != (wireguard.Key{}) {
			e.others = append(e.others, remoteEnd{string(netkit.EncryptedMAC(p.identity())), p.hop(), wireguard.Address(p.Key)})
		}
	}
	return e
}

// changeable reports whether a tunnel's source address can be changed without recreating the device. The
// encrypted tunnel's address changes with the node's key, and the unencrypted tunnel drops its address when
// the nodes move to a WireGuard network. In both cases the tunnel must keep its routes.
func changeable(have, want *netlink.Vxlan) bool {
	return have.SrcAddr.To4() != nil && want.SrcAddr == nil && want.Group == nil ||
		want.VtepDevIndex != 0 && len(have.SrcAddr) == net.IPv6len && len(want.SrcAddr) == net.IPv6len
}

// setSource changes only the source address of a tunnel. It builds its own request because the kernel rejects
// requests that contain immutable attributes, even if their values are unchanged.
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
		return fmt.Errorf("set the source address of %s to %s: %w", link.Attrs().Name, source, err)
	}
	if link.VtepDevIndex == 0 {
		return nil // Forwarding entries that change get the new source address, and the other entries still need the old address.
	}
	// Each forwarding entry caches its route, including the source address, until that route is replaced.
	// Replace the route to flush these caches.
	inside := netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfe, 0x80}), 64)
	route := &netlink.Route{
		LinkIndex: link.VtepDevIndex, Dst: netkit.IPNet(inside), Table: unix.RT_TABLE_MAIN,
		Protocol: unix.RTPROT_KERNEL, Priority: kernelMetric,
	}
	if err := netlink.RouteReplace(route); err != nil {
		return fmt.Errorf("flush the cached routes of %s: %w", link.Attrs().Name, err)
	}
	return nil
}

// kernelMetric is the metric of the routes that the kernel adds automatically for IPv6 addresses.
const kernelMetric = 256
