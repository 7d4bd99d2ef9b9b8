package netkit

import "net/netip"

// RouterRange is the range of source addresses that tasks see for requests from the built-in reverse proxies
// of the nodes. Applications configure this range as their trusted proxy, so it must never change. The range
// is link-local, so no cluster network and no internet client has such an address. It does not include
// Gateway or the metadata servers of cloud providers.
var RouterRange = netip.MustParsePrefix("169.254.64.0/18")

// RouterMark is the firewall mark of the reverse proxy's connections to tasks. Its single bit is outside MarkMask.
const RouterMark uint32 = 1 << 31

// RouterAddr returns a node's address in RouterRange, which has the same low bits as the node's own address.
// Two nodes may get the same address. The task's node then distinguishes their connections by conntrack zone.
func RouterAddr(node netip.Addr) netip.Addr {
	const hostBitsOfThirdByte = 0x3f
	a, own := RouterRange.Addr().As4(), node.As16()
	a[2] |= own[14] & hostBitsOfThirdByte
	a[3] = own[15]
	return netip.AddrFrom4(a)
}
