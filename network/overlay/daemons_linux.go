package overlay

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// An attacker in a container should not be able to reach the shoal daemons at all. Certificates and encrypted
// gossip would already keep the attacker out, but blocking the ports also removes the attack surface.

const (
	setOwnPort = "daemon"  // protocol . port of this node's daemon
	setDaemons = "daemons" // address . protocol . port of other nodes' daemons; for IPv6, only protocol . port
)

var typePort = nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)

// typeTarget returns the nftables key type that consists of an IP address, a protocol and a port.
func typeTarget(f netkit.Family) nftables.SetDatatype {
	return nftables.MustConcatSetType(f.AddrType(), nftables.TypeInetProto, nftables.TypeInetService)
}

func daemonSets(f netkit.Family, d Daemons) []netkit.Set {
	own, peers, target := netkit.Elements{}, netkit.Elements{}, typeTarget(f)
	for _, proto := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		if d.Own != 0 {
			own.Add(netkit.Element{Key: netkit.ProtoKey(proto) + netkit.PortKey(d.Own)})
		}
		for _, p := range d.Peers {
			port := netkit.ProtoKey(proto) + netkit.PortKey(p.Port())
			if f == netkit.IPv6 {
				peers.Add(netkit.Element{Key: port})
			} else if p.Addr().Is4() {
				peers.Add(netkit.Element{Key: netkit.AddrKey(p.Addr()) + port})
			}
		}
	}
	if f == netkit.IPv6 {
		target = typePort
	}
	return []netkit.Set{
		{Name: setOwnPort, Key: typePort, Elements: own},
		{Name: setDaemons, Key: target, Elements: peers},
	}
}

// ownDaemon returns rules that reject connections from containers to this node's daemon, on any of the node's
// addresses. The rules see only the first packet of a connection.
func ownDaemon(f netkit.Family) []netkit.Rule {
	return f.Reject("the daemon's port is for nodes", netkit.Join([]expr.Any{
		netkit.Proto(netkit.Reg0), netkit.DestPort(netkit.Reg0 + 1),
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setOwnPort},
	}, netkit.FromContainer()))
}

// otherDaemons returns rules that reject connections from containers to the daemons of other nodes. The rules
// see only the first packet of a connection. A node may have IPv6 addresses that the cluster does not know,
// so for IPv6 the daemon ports are blocked for all destinations outside the cluster's networks, including
// unrelated hosts. Tasks can still use the same port numbers.
func otherDaemons(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv6 {
		return f.Reject("the daemons' ports are for nodes", netkit.Join([]expr.Any{
			netkit.Proto(netkit.Reg0), netkit.DestPort(netkit.Reg0 + 1),
			&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setDaemons},
		}, f.DestNotIn(setSubnets)))
	}
	return f.Reject("the daemons' ports are for nodes", []expr.Any{
		f.Dest(netkit.Reg0), netkit.Proto(netkit.Reg0 + 1), netkit.DestPort(netkit.Reg0 + 2),
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setDaemons},
	})
}
