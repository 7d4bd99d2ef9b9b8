package testbed

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// NAT is the type of network address translation that a router applies to UDP (RFC 3489, section 5). With
// every type, TCP connections can only be opened from the inside.
type NAT string

// These are the supported types of NAT. No type preserves the source port of a UDP socket.
const (
	// FullCone maps a socket to one public port, and accepts packets to that port from any sender.
	FullCone NAT = "full-cone"
	// AddressRestricted accepts packets only from addresses that the socket has sent to.
	AddressRestricted NAT = "address-restricted"
	// PortRestricted accepts packets only from the IP address and port pairs that the socket has sent to.
	PortRestricted NAT = "port-restricted"
	// Symmetric maps a socket to a different public port for each destination.
	Symmetric NAT = "symmetric"
	// CarrierGrade is two port-restricted NAT routers in series: a home router and the provider's router.
	CarrierGrade NAT = "carrier-grade"
)

// NATs returns all kinds of NAT.
func NATs() []NAT { return []NAT{FullCone, AddressRestricted, PortRestricted, Symmetric, CarrierGrade} }

// natTable is the nftables table of a NAT router. Conntrack translates each flow independently, so the maps
// are needed to remember the public port of each socket.
//
// Unsolicited packets to the router are dropped before conntrack confirms their flow. Otherwise that flow
// would occupy the port, and hole punching would fail.
const natTable = `
map public { type ipv4_addr . inet_service : inet_service; flags dynamic, timeout; timeout 2m; }
map hosts { type inet_service : ipv4_addr; flags dynamic, timeout; timeout 2m; }
map ports { type inet_service : inet_service; flags dynamic, timeout; timeout 2m; }
set contacted { type inet_service . ipv4_addr; flags dynamic, timeout; timeout 2m; }
chain inbound {
	type nat hook prerouting priority dstnat
	%s
}
chain outbound {
	type nat hook postrouting priority srcnat
	%s
	oif eth0 masquerade fully-random
}
chain remember {
	type filter hook postrouting priority srcnat + 1
	oif eth0 meta l4proto udp ct direction original jump mapping
	oif eth0 meta l4proto udp update @contacted { udp sport . ip daddr }
}
chain mapping {
	meta l4proto udp update @public { ct original ip saddr . ct original proto-src : udp sport }
	meta l4proto udp update @hosts { udp sport : ct original ip saddr }
	meta l4proto udp update @ports { udp sport : ct original proto-src }
}
chain input {
	type filter hook input priority filter; policy drop
	ct state established, related accept
	iif lo accept
	iif br0 ct status dnat accept
	iif br0 icmp type echo-request accept
}
chain forward {
	type filter hook forward priority filter; policy drop
	ct state established, related accept
	iif br0 ct state new accept
	ct status dnat accept
}`

// natRules returns the nftables rules for a NAT router with the given public IP address.
func natRules(kind NAT, public netip.Addr) string {
	const toSocket = "dnat to udp dport map @hosts : udp dport map @ports"
	var inbound, outbound string
	switch kind {
	case FullCone:
		inbound = "iif eth0 meta l4proto udp " + toSocket
	case AddressRestricted:
		inbound = "iif eth0 udp dport . ip saddr @contacted " + toSocket
	}
	if kind != Symmetric {
		outbound = fmt.Sprintf("oif eth0 meta l4proto udp snat to %s : ip saddr . udp sport map @public", public)
	}
	return fmt.Sprintf(natTable, inbound, outbound)
}

// setTable replaces an nftables table in one transaction. The table name may be prefixed with an address
// family, such as "inet".
func (h *Host) setTable(ctx context.Context, name, rules string) error {
	script := fmt.Sprintf("table %[1]s\ndelete table %[1]s\ntable %[1]s {%[2]s\n}\n", name, rules)
	return h.RunInput(ctx, strings.NewReader(script), "nft", "-f", "-").Err()
}
