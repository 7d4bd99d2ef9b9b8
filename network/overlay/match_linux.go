package overlay

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// tunnelPort matches UDP packets to the tunnel's port.
func tunnelPort() []expr.Any {
	return netkit.Join(netkit.IsProto(unix.IPPROTO_UDP), []expr.Any{
		netkit.DestPort(netkit.Reg0), &expr.Lookup{SourceRegister: netkit.Reg0, SetName: setPort},
	})
}

// entry loads the firewall mark of the node that sent a packet through the tunnel.
func entry() []expr.Any { return sentBy(mapEntries) }

// sentBy looks up the source MAC address of a tunnel packet in the named map, and loads the value for the
// sending node.
func sentBy(name string) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6},
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: name, IsDestRegSet: true, DestRegister: netkit.Reg0},
	}
}

// targetIn matches packets whose destination address, protocol and port are in a set.
func targetIn(f netkit.Family, set string) []expr.Any {
	proto := f.After(netkit.Reg0)
	return []expr.Any{
		f.Dest(netkit.Reg0), netkit.Proto(proto), netkit.DestPort(proto + 1),
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: set},
	}
}

// destHasNumber matches packets whose destination has the given number in a map. The cost does not depend on the size of
// the map.
func destHasNumber(f netkit.Family, numbers string, number uint32) []expr.Any {
	return []expr.Any{
		f.Dest(netkit.Reg0),
		&expr.Lookup{SourceRegister: netkit.Reg0, SetName: numbers, IsDestRegSet: true, DestRegister: netkit.Reg0},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte(netkit.IndexKey(number))},
	}
}

// clampMSS clamps the MSS of a TCP connection to the MTU of its route. Otherwise both sides would discover
// the limit only through lost packets.
func clampMSS() []expr.Any {
	const flags, syn, mss = 13, 2, 2 // the offset of the TCP flags, the SYN bit, and the kind of the MSS option
	return netkit.Join(netkit.IsProto(unix.IPPROTO_TCP), []expr.Any{
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: netkit.Reg0, DestRegister: netkit.Reg0, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte{0}},
		&expr.Rt{Register: netkit.Reg0, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: netkit.Reg0, DestRegister: netkit.Reg0, Op: expr.ByteorderHton, Len: 2, Size: 2},
		&expr.Exthdr{SourceRegister: netkit.Reg0, Type: mss, Offset: 2, Len: 2, Op: expr.ExthdrOpTcpopt},
	})
}

// refusesQuery matches the ICMP port-unreachable errors that the host sends for UDP packets to the DNS port
// on the gateway address.
func refusesQuery(f netkit.Family) []expr.Any {
	unreachable, port, header := byte(3), byte(3), uint32(20)
	if f == netkit.IPv6 {
		unreachable, port, header = 1, 4, 40
	}
	refused := 8 + header + 2 // offset of the destination port in the original packet that the ICMP error quotes
	return netkit.Join(netkit.IsProto(f.ICMP()), []expr.Any{
		f.Source(netkit.Reg0),
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: f.Gateway().AsSlice()},
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte{unreachable, port}},
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseTransportHeader, Offset: refused, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte(netkit.PortKey(netkit.NamesPort)[:2])},
	})
}

// hasRoutingHeader matches IPv6 packets that have a routing header. It skips the search if TCP directly
// follows the IPv6 header.
func hasRoutingHeader() []expr.Any {
	const present = 1 // NFT_EXTHDR_F_PRESENT
	const nextHeader = 6
	return []expr.Any{
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseNetworkHeader, Offset: nextHeader, Len: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Exthdr{DestRegister: netkit.Reg0, Type: unix.IPPROTO_ROUTING, Len: 1, Flags: present, Op: expr.ExthdrOpIpv6},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte{1}},
	}
}

// reversePathFails matches packets that did not arrive on the interface that the route to their source
// address uses. A container's /32 route therefore also authorizes its source address, so routing and
// anti-spoofing can never disagree.
func reversePathFails() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: netkit.Reg0, FlagSADDR: true, FlagIIF: true, ResultOIF: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: make([]byte, 4)},
	}
}

// senderIsHere matches packets whose source address belongs to a container on this node. The interface of
// "shoal doctor" is excluded, because it has the same address on every node and no task has that address.
func senderIsHere() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: netkit.Reg0, FlagSADDR: true, ResultOIFNAME: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: netkit.Reg0, Data: []byte(netkit.IfacePrefix)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: netkit.Reg0, Data: []byte(netkit.IfaceKey(netkit.DoctorIface))},
	}
}
