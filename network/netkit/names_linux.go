package netkit

import (
	"crypto/sha256"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// IfacePrefix begins the name of the host's end of every container interface. Firewall
// rules match it as a wildcard, so no other interface may use it.
const IfacePrefix = "shl"

// Tunnel is the interface to all other nodes. Its name must not begin like a container
// interface's.
const Tunnel = "shoal0"

// EncryptedTunnel is the interface to all other nodes for encrypted networks. Its name
// begins with Tunnel, so that a rule for both tunnels matches that as a wildcard.
const EncryptedTunnel = Tunnel + "e"

// SecondTunnel is the unencrypted tunnel of a node with both IP versions to those that have IPv6 alone.
const SecondTunnel = Tunnel + "v6"

// WireGuard is the device that carries the encrypted tunnel's packets. Its name must not
// begin with Tunnel: containers' packets do not leave by it directly.
const WireGuard = "shoalwg"

// Underlay is the device that carries all traffic between nodes, in clusters that ask for it.
const Underlay = "shoalnet"

// TunnelOverhead is what the tunnel adds to a packet: outer IP, UDP and VXLAN
// headers, and the inner Ethernet header.
const TunnelOverhead = 20 + 8 + 8 + 14

// IPv6Overhead is how much larger an outer IPv6 header is than one of IPv4.
const IPv6Overhead = 20

// Overhead of the encrypted tunnel: that of WireGuard (outer IP and UDP headers, its own
// header, and the authentication tag), and that of the tunnel inside, here over IPv6.
const (
	WireGuardOverhead = 20 + 8 + 16 + 16
	InnerOverhead     = 40 + 8 + 8 + 14
	EncryptedOverhead = WireGuardOverhead + InnerOverhead
)

// DefaultMTU is the assumed MTU between nodes if none is known.
const DefaultMTU = 1500

// TunnelMAC returns the hardware address of a node's tunnel end. It contains the end's IP
// address, so that it is unique among reachable nodes and needs no table. Of an IPv6 address, it
// contains 40 bits of a hash.
func TunnelMAC(end netip.Addr) net.HardwareAddr { return macOf('s', end) }

// EncryptedMAC returns the hardware address of a node's end of the encrypted tunnel.
func EncryptedMAC(end netip.Addr) net.HardwareAddr { return macOf('e', end) }

func macOf(kind byte, end netip.Addr) net.HardwareAddr {
	if end.Is4() {
		a := end.As4()
		return net.HardwareAddr{2, kind, a[0], a[1], a[2], a[3]} // locally administered
	}
	sum := sha256.Sum256(append([]byte{kind}, end.AsSlice()...))
	return append(net.HardwareAddr{6}, sum[:5]...)
}

// MarkMask covers the bits of packet and connection marks that identify the node by which
// they came in. It avoids bits that others are known to use: Kubernetes 14 and 15,
// Tailscale 16 to 23. The first byte of our marks is never zero, so that no rule for a
// small number matches them.
const MarkMask uint32 = 0x7f003fff

// Marks is the number of different marks.
const Marks = 127 << 14

// Mark returns the nth mark; n counts from 0 and is below Marks.
func Mark(n uint32) uint32 { return (n>>14+1)<<24 | n&(1<<14-1) }

// RouteProtocol marks our routes and rules, so that we find them again and never touch
// others'. The kernel leaves numbers above 4 to user space.
const RouteProtocol netlink.RouteProtocol = 83

// Gateway is the address at which containers reach their host, and its DNS server. It is
// link-local and the same everywhere: the host answers ARP for it on each interface, so no
// network has to reserve an address for it.
var Gateway = netip.AddrFrom4([4]byte{169, 254, 1, 1})

// Gateway6 is the same for IPv6. It belongs to no network, and no packet with it leaves a host. It is
// no link-local address: a container on several networks could not tell its host's interfaces apart.
var Gateway6 = netip.MustParseAddr("fd53:686f:616c::1")

// NodeAddr6 returns the IPv6 address that stands for a node with an IPv4 address: tasks see it for clients
// like ::1. No host needs to have it, as its packets return the way that they came.
func NodeAddr6(node netip.Addr) netip.Addr {
	a, v4 := Gateway6.As16(), node.As4()
	a[7] = 1
	copy(a[12:], v4[:])
	return netip.AddrFrom16(a)
}

// SendersTable is the nftables table that permits containers' IPv6 addresses. It exists while containers
// of this host have any.
const SendersTable = "shoal_senders"

// NamesPort is the port of the gateway's DNS server, UDP and TCP. There it has priority
// over published ports.
const NamesPort uint16 = 53

// Localhost is the only loopback address that reaches published ports.
var Localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// idLen fills the rest of an interface name (15 bytes) after the prefix.
const idLen = 12

// HostIface returns the name of the host's end of an endpoint's interface pair.
func HostIface(endpointID string) string { return IfacePrefix + short(endpointID) }

// PeerIface returns the name of the container's end until the engine moves it into the
// container.
func PeerIface(endpointID string) string { return "shp" + short(endpointID) }

func short(id string) string { return id[:min(len(id), idLen)] }
