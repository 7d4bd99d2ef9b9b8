package overlay

import (
	"cmp"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// routerChains returns the chain that makes this node's reverse proxy appear to tasks with an address from
// netkit.RouterRange or api.PrivateSourceRange, and that blocks all other senders from using that range. No host has
// these addresses. The task's node treats the proxy like a client of a published port, so replies return along the
// path of the request.
//
// The proxy connects to tasks only over IPv4. A NAT chain sees only the first packet of a connection, and
// this chain runs before the routing mesh decides which clients keep their source address.
func routerChains(s State) []netkit.Chain {
	f := s.Family
	if f != netkit.IPv4 {
		return nil
	}
	translate := netkit.SourceNAT(s.routerAddr())
	rules := []netkit.Rule{
		{Why: "the HTTP router to a task of this node", Exprs: netkit.Join(fromRouter(), netkit.ToContainer(), translate)},
		{Why: "the HTTP router to a task of another node", Exprs: netkit.Join(fromRouter(), netkit.ToTunnel(), translate)},
		{Why: "another node has checked the sender", Exprs: netkit.Join(netkit.ViaOtherNode(), netkit.Return())},
	}
	reserved := []netip.Prefix{netkit.RouterRange} // Applications may still trust this range after a switch.
	if s.PrivateSource {
		reserved = append(reserved, api.PrivateSourceRange)
	}
	for _, r := range reserved {
		rules = append(rules, netkit.Rule{
			Why:   "only HTTP routers use their address range",
			Exprs: netkit.Join(netkit.SourceWithin(r), f.DestIn(setSubnets), netkit.Drop()),
		})
	}
	return []netkit.Chain{{Name: "router", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioMesh - 1, Rules: rules}}
}

// routerAddr returns the IP address at which tasks see this node's reverse proxy.
func (s State) routerAddr() netip.Addr {
	linkLocal := netkit.RouterAddr(cmp.Or(s.Tunnel.Local, s.Host))
	if !s.PrivateSource {
		return linkLocal
	}
	private := api.PrivateSourceRange.Addr().As4()
	private[3] = linkLocal.As4()[3]
	return netip.AddrFrom4(private)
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
