package netkit

import (
	"crypto/sha256"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// IfacePrefix is the name prefix of the host side of every container's veth pair. Firewall rules match it as
// a wildcard, so no other interface may use this prefix.
const IfacePrefix = "shl"

// Tunnel is the name of the overlay tunnel interface to all other nodes. The name must not start with IfacePrefix.
const Tunnel = "shoal0"

// EncryptedTunnel is the name of the tunnel interface to all other nodes for encrypted networks. The name
// starts with Tunnel, so that one wildcard rule can match both tunnels.
const EncryptedTunnel = Tunnel + "e"

// SecondTunnel is the name of the unencrypted tunnel that a dual-stack node uses to reach IPv6-only nodes.
const SecondTunnel = Tunnel + "v6"

// WireGuard is the name of the device that carries the encrypted tunnel's packets. The name must not start
// with Tunnel, because container packets do not go out through this device directly.
const WireGuard = "shoalwg"

// Underlay is the name of the WireGuard interface that carries all traffic between nodes, in clusters that
// use a WireGuard network between their nodes.
const Underlay = "shoalnet"

// TunnelOverhead is the number of bytes that the overlay tunnel adds to a packet: the outer IP, UDP and VXLAN
// headers, and the inner Ethernet header.
const TunnelOverhead = 20 + 8 + 8 + 14

// IPv6Overhead is how many bytes larger an outer IPv6 header is than an outer IPv4 header.
const IPv6Overhead = 20

// The overhead of the encrypted tunnel has two parts: WireGuard (the outer IP and UDP headers, the WireGuard
// header and the authentication tag), and the VXLAN tunnel inside it, which runs over IPv6.
const (
	WireGuardOverhead = 20 + 8 + 16 + 16
	InnerOverhead     = 40 + 8 + 8 + 14
	EncryptedOverhead = WireGuardOverhead + InnerOverhead
)

// DefaultMTU is the assumed MTU between nodes if none is known.
const DefaultMTU = 1500

// TunnelMAC returns the MAC address of a node's tunnel endpoint. The MAC address embeds the endpoint's IPv4
// address, so it is unique among reachable nodes and needs no lookup table. For an IPv6 endpoint, it embeds
// 40 bits of a hash of the address.
func TunnelMAC(end netip.Addr) net.HardwareAddr { return macOf('s', end) }

// EncryptedMAC returns the MAC address of a node's endpoint of the encrypted tunnel.
func EncryptedMAC(end netip.Addr) net.HardwareAddr { return macOf('e', end) }

func macOf(kind byte, end netip.Addr) net.HardwareAddr {
	if end.Is4() {
		a := end.As4()
		return net.HardwareAddr{2, kind, a[0], a[1], a[2], a[3]} // The leading 2 marks a locally administered MAC address.
	}
	sum := sha256.Sum256(append([]byte{kind}, end.AsSlice()...))
	return append(net.HardwareAddr{6}, sum[:5]...)
}

// MarkMask covers the bits of packet and connection marks that identify the node through which the traffic
// entered the cluster. It avoids bits that other software is known to use: bits 14 and 15 (Kubernetes) and
// bits 16 to 23 (Tailscale). The highest byte of shoal's marks is never zero, so rules that match small mark
// values never match them.
const MarkMask uint32 = 0x7f003fff

// Marks is the number of distinct firewall marks that are available for nodes.
const Marks = 127 << 14

// Mark returns the nth firewall mark. n starts at 0 and must be less than Marks.
func Mark(n uint32) uint32 { return (n>>14+1)<<24 | n&(1<<14-1) }

// RouteProtocol is the protocol number that tags shoal's routes and routing rules, so that shoal can find
// them again and never modifies those of other programs. The kernel leaves protocol numbers above 4 to user
// space.
const RouteProtocol netlink.RouteProtocol = 83

// Gateway is the IP address at which containers reach their host and its DNS server. The address is
// link-local and the same on every node. The host answers ARP requests for it on each interface, so no
// network has to reserve an address for the gateway.
var Gateway = netip.AddrFrom4([4]byte{169, 254, 1, 1})

// Gateway6 is the IPv6 address at which containers reach their host. It belongs to no network, and packets
// with this address never leave the host. It is not link-local, because a container on several networks could
// then not tell its host's interfaces apart.
var Gateway6 = netip.MustParseAddr("fd53:686f:616c::1")

// NodeAddr6 returns the IPv6 address that represents a node with an IPv4 address. Tasks see it as the source
// address of clients such as ::1. No host needs to have this address, because replies return along the path
// that the request took.
func NodeAddr6(node netip.Addr) netip.Addr {
	a, v4 := Gateway6.As16(), node.As4()
	a[7] = 1
	copy(a[12:], v4[:])
	return netip.AddrFrom16(a)
}

// SendersTable is the nftables table that lists the IPv6 source addresses that containers may use. It exists
// only while containers on this host have IPv6 addresses.
const SendersTable = "shoal_senders"

// NamesPort is the UDP and TCP port of the DNS server on the containers' gateway address. On that address,
// the DNS server takes priority over published ports.
const NamesPort uint16 = 53

// Localhost is the only loopback address on which published ports are reachable.
var Localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// idLen is the number of endpoint ID characters that fit in a 15-byte interface name after the prefix.
const idLen = 12

// HostIface returns the name of the host side of an endpoint's veth pair.
func HostIface(endpointID string) string { return IfacePrefix + short(endpointID) }

// PeerIface returns the name that the container side of an endpoint's veth pair has until the engine moves it
// into the container.
func PeerIface(endpointID string) string { return "shp" + short(endpointID) }

func short(id string) string { return id[:min(len(id), idLen)] }
