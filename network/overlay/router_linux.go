package overlay

import (
	"cmp"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"shoal/network/netkit"
)

// routerChains returns the chain that makes this node's reverse proxy appear to tasks with an address from
// netkit.RouterRange, and that blocks all other senders from using that range. No host actually has these
// addresses. The task's node treats the proxy like a client of a published port, so replies return along the
// path of the request.
//
// The proxy connects to tasks only over IPv4. A NAT chain sees only the first packet of a connection, and
// this chain runs before the routing mesh decides which clients keep their source address.
func routerChains(s State) []netkit.Chain {
	f := s.Family
	if f != netkit.IPv4 {
		return nil
	}
	translate := netkit.SourceNAT(netkit.RouterAddr(cmp.Or(s.Tunnel.Local, s.Host)))
	return []netkit.Chain{{
		Name: "router", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioMesh - 1,
		Rules: []netkit.Rule{
			{Why: "the HTTP router to a task of this node", Exprs: netkit.Join(fromRouter(), netkit.ToContainer(), translate)},
			{Why: "the HTTP router to a task of another node", Exprs: netkit.Join(fromRouter(), netkit.ToTunnel(), translate)},
			{Why: "another node has checked the sender", Exprs: netkit.Join(netkit.ViaOtherNode(), netkit.Return())},
			{
				Why:   "only HTTP routers use their address range",
				Exprs: netkit.Join(netkit.SourceWithin(netkit.RouterRange), f.DestIn(setSubnets), netkit.Drop()),
			},
		},
	}}
}

// fromRouter matches packets from this node's reverse proxy. Other firewall rules may give a forwarded packet
// the same mark, so the source address must also belong to the host.
func fromRouter() []expr.Any {
	marked := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: netkit.Reg0},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: binaryutil.NativeEndian.PutUint32(netkit.RouterMark)},
	}
	return netkit.Join(marked, netkit.SourceLocal())
}
