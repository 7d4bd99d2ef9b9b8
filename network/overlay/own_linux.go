package overlay

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"shoal/network/netkit"
)

// A host, or a container of it, may use a published port of another node, which leads to a task of the
// same host. The task's answer must return through that node, but goes to an address of this host: the
// kernel would deliver it here. For IPv4, the other node shows such clients with its own address, because
// it knows those of all nodes. A node may have many IPv6 addresses, which change. So this host replaces
// its own by addresses that do not exist as long as the packet is here: one bit of the first byte differs,
// which leads out of 2000::/3 and fc00::/7. Tasks see the address that stands for the node.

// flip is the bit that differs, in the first byte.
const flip = 0x40

// ifReturned returns rules for packets with such an address. Two comparisons cost less than a lookup in a set.
func ifReturned(why string, within func(netip.Prefix) []expr.Any, then []expr.Any) []netkit.Rule {
	return []netkit.Rule{
		{Why: why, Exprs: netkit.Join(within(netip.MustParsePrefix("6000::/3")), then)},
		{Why: why, Exprs: netkit.Join(within(netip.MustParsePrefix("bc00::/7")), then)},
	}
}

// ownArrive replaces the sender of what this host sent to another node and got back.
func ownArrive(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "from this host by another node",
		Exprs: netkit.Join(netkit.SourceLocal(), flipAddr(f.Source(netkit.Reg0))),
	}}
}

// ownLeave undoes that for the answers.
func ownLeave(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil
	}
	return ifReturned("to this host by another node", netkit.DestWithin, flipAddr(f.Dest(netkit.Reg0)))
}

// ownClients shows this host to its tasks with the address that stands for it.
func ownClients(f netkit.Family, node netip.Addr) []netkit.Chain {
	if f == netkit.IPv4 {
		return nil
	}
	return []netkit.Chain{{
		Name: "own_clients", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioMesh + 1,
		Rules: ifReturned("this host is the client", netkit.SourceWithin, netkit.SourceNAT(f.HostClient(node))),
	}}
}

// flipAddr changes the bit in a field of the packet, whatever its connection.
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
