package collect

import (
	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// commonMTUs lists the usual MTUs of PPPoE, cloud networks, tunnels and VPNs, and the Ethernet MTU for hosts
// with jumbo frames. The list has no more than minRounds entries, so each MTU is probed at least once.
var commonMTUs = [minRounds]int{1500, 1492, 1460, 1450, 1420, 1400, 1280, 1000}

// vxlanHeaders is the size of the VXLAN and Ethernet headers that the tunnel adds in front of a task's packet
// inside UDP.
const vxlanHeaders = 8 + 14

// headers returns the size of the IP and UDP headers of a packet to the peer's tunnel.
func (t targets) headers() int {
	size := netkit.TunnelOverhead - vxlanHeaders
	if t[probePortTunnel].Addr().Is6() {
		size += netkit.IPv6Overhead
	}
	return size
}

// tunnelMTU returns the size of the largest IP packets that this node's tunnel sends to the peer; 0 without a tunnel.
func (t targets) tunnelMTU() int {
	to, ok := t[probePortTunnel]
	if !ok {
		return 0
	}
	names := []string{netkit.Tunnel}
	if to.Addr().Is6() {
		names = []string{netkit.SecondTunnel, netkit.Tunnel}
	}
	for _, name := range names {
		if link, err := netlink.LinkByName(name); err == nil {
			return link.Attrs().MTU + vxlanHeaders + t.headers()
		}
	}
	return 0
}

// sendLarge sends an IP packet of mtu bytes to the peer's tunnel port, and a smaller packet whose size
// depends on the round. If the large packets are lost, the smaller packets show which MTU would work.
func (t targets) sendLarge(probes *netkit.Probes, id netkit.ProbeID, mtu, round int) {
	if mtu == 0 {
		return
	}
	probes.SendPadded(t[probePortTunnel], id, probePortTunnel, mtu-t.headers())
	if smaller := commonMTUs[round%len(commonMTUs)]; smaller < mtu {
		probes.SendPadded(t[probePortTunnel], id, probePortTunnel, smaller-t.headers())
	}
}

// largest returns the size of the largest IP packet that arrived at this node's tunnel port; 0 if none did.
func (t targets) largest(probes *netkit.Probes, id netkit.ProbeID) int {
	if payload := probes.Largest(id, probePortTunnel); payload > 0 {
		return payload + t.headers()
	}
	return 0
}
