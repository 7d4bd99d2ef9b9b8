package overlay

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// A host, or a container on it, may connect to a published port on another node, which then forwards the
// connection to a task on the first host. The task's reply must return through the other node, but it is
// addressed to this host, so the kernel would deliver it locally. For IPv4, the other node masquerades such
// clients with its own address, because it knows the IPv4 addresses of all nodes. For IPv6, a node may have
// many addresses, and they change. So while the packet is on this host, the host replaces its own address
// with a nonexistent address: it flips one bit of the first byte, which moves the address out of 2000::/3 and
// fc00::/7. Tasks see the address that represents the node.

// flip is the bit in the first byte of an IPv6 address that is inverted to disguise this host's own address.
const flip = 0x40

// ifReturned returns firewall rules for packets that contain one of this host's own IPv6 addresses in
// disguised form, that is, with one bit inverted (see flip). The rules compare two prefixes, which is cheaper
// than a set lookup.
func ifReturned(why string, within func(netip.Prefix) []expr.Any, then []expr.Any) []netkit.Rule {
	return []netkit.Rule{
		{Why: why, Exprs: netkit.Join(within(netip.MustParsePrefix("6000::/3")), then)},
		{Why: why, Exprs: netkit.Join(within(netip.MustParsePrefix("bc00::/7")), then)},
	}
}

// ownArrive returns a rule that disguises the source address of packets that this host sent to another node
// and that came back through the tunnel.
func ownArrive(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "from this host by another node",
		Exprs: netkit.Join(netkit.SourceLocal(), flipAddr(f.Source(netkit.Reg0))),
	}}
}

// ownLeave returns rules that restore this host's real address in the replies to packets that ownArrive changed.
func ownLeave(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil
	}
	return ifReturned("to this host by another node", netkit.DestWithin, flipAddr(f.Dest(netkit.Reg0)))
}

// ownClients returns a chain that makes this host appear to its own tasks with the IPv6 address that
// represents the node.
func ownClients(f netkit.Family, node netip.Addr) []netkit.Chain {
	if f == netkit.IPv4 {
		return nil
	}
	return []netkit.Chain{{
		Name: "own_clients", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioMesh + 1,
		Rules: ifReturned("this host is the client", netkit.SourceWithin, netkit.SourceNAT(f.HostClient(node))),
	}}
}

// flipAddr returns nftables expressions that invert one bit (see flip) of an IPv6 address in a packet, which
// disguises or restores this host's own address. They do not use connection tracking.
func flipAddr(field expr.Any) []expr.Any {
	load := field.(*expr.Payload)
	mask, xor := make([]byte, load.Len), make([]byte, load.Len)
	for i := range mask {
		mask[i] = 0xff
	}
	xor[0] = flip
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: netkit.Reg0, DestRegister: netkit.Reg0, Len: load.Len, Mask: mask, Xor: xor},
		netkit.StoreAddr(field),
	}
}
