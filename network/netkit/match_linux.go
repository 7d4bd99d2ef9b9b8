package netkit

import (
	"net/netip"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Reg0 is the first of the sixteen 32-bit nftables registers. The fields of a concatenated key occupy
// consecutive registers.
const Reg0 = unix.NFT_REG32_00

// Join concatenates expression lists.
func Join(parts ...[]expr.Any) []expr.Any {
	var out []expr.Any
	for _, p := range parts {
		out = append(out, p...)
	}
	return out
}

// FromContainer matches packets that come in from a container.
func FromContainer() []expr.Any { return iface(expr.MetaKeyIIFNAME, expr.CmpOpEq) }

// ToContainer matches packets that go out to a container.
func ToContainer() []expr.Any { return iface(expr.MetaKeyOIFNAME, expr.CmpOpEq) }

// NotToContainer matches packets that do not go out to a container.
func NotToContainer() []expr.Any { return iface(expr.MetaKeyOIFNAME, expr.CmpOpNeq) }

// FromTunnel matches packets that arrive from another node through an overlay tunnel, encrypted or not.
func FromTunnel() []expr.Any { return tunnel(expr.MetaKeyIIFNAME, expr.CmpOpEq) }

// ToTunnel matches packets that go out to another node through an overlay tunnel.
func ToTunnel() []expr.Any { return tunnel(expr.MetaKeyOIFNAME, expr.CmpOpEq) }

// NotToTunnel matches packets that do not go out through an overlay tunnel.
func NotToTunnel() []expr.Any { return tunnel(expr.MetaKeyOIFNAME, expr.CmpOpNeq) }

// FromPlainTunnel matches packets that arrive through an unencrypted overlay tunnel.
func FromPlainTunnel() []expr.Any {
	return Join(FromTunnel(), ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, IfaceKey(EncryptedTunnel)))
}

// FromEncryptedTunnel matches packets that arrive through the encrypted overlay tunnel.
func FromEncryptedTunnel() []expr.Any {
	return ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, IfaceKey(EncryptedTunnel))
}

// ToNoEncryptedTunnel matches packets that go out through any interface other than the encrypted overlay tunnel.
func ToNoEncryptedTunnel() []expr.Any {
	return ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, IfaceKey(EncryptedTunnel))
}

// ToPlainTunnel matches packets that go out through an unencrypted overlay tunnel.
func ToPlainTunnel() []expr.Any {
	return Join(ToTunnel(), ToNoEncryptedTunnel())
}

// NotToLoopback matches packets that go out through any interface other than lo.
func NotToLoopback() []expr.Any {
	return ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, IfaceKey("lo"))
}

// NotFromOwn matches packets that arrive on neither one of shoal's interfaces nor the loopback interface.
func NotFromOwn() []expr.Any { return notOwn(expr.MetaKeyIIFNAME) }

// NotToOwn matches packets that go out through neither one of shoal's interfaces nor the loopback interface.
func NotToOwn() []expr.Any { return notOwn(expr.MetaKeyOIFNAME) }

func notOwn(key expr.MetaKey) []expr.Any {
	return Join(ifname(key, expr.CmpOpNeq, IfaceKey(Underlay)), ifname(key, expr.CmpOpNeq, IfaceKey("lo")),
		tunnel(key, expr.CmpOpNeq), iface(key, expr.CmpOpNeq))
}

func tunnel(key expr.MetaKey, op expr.CmpOp) []expr.Any { return ifname(key, op, Tunnel) }

func iface(key expr.MetaKey, op expr.CmpOp) []expr.Any { return ifname(key, op, IfacePrefix) }

// ifname compares an interface name with only as many bytes as name has. A short name therefore matches as a
// prefix, and a name that is padded to full length matches exactly.
func ifname(key expr.MetaKey, op expr.CmpOp, name string) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: key, Register: Reg0},
		&expr.Cmp{Op: op, Register: Reg0, Data: []byte(name)},
	}
}

// Proto loads the packet's transport protocol into a register.
func Proto(reg uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg} }

// DestPort loads the packet's destination port into a register. TCP, UDP and SCTP have the port at the same offset.
func DestPort(reg uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

// ToPort matches packets to one port of a protocol.
func ToPort(proto byte, port uint16) []expr.Any {
	return Join(IsProto(proto), []expr.Any{
		DestPort(Reg0), &expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: []byte(PortKey(port)[:2])},
	})
}

// Continue looks up the key in Reg0 in an nftables verdict map and applies the resulting verdict.
func Continue(name string) expr.Any {
	return &expr.Lookup{SourceRegister: Reg0, SetName: name, IsDestRegSet: true, DestRegister: unix.NFT_REG_VERDICT}
}

func in(set string, invert bool) expr.Any {
	return &expr.Lookup{SourceRegister: Reg0, SetName: set, Invert: invert}
}

// New matches the first packet of a connection.
func New() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpNeq) }

// NotOpening matches TCP packets other than the initial SYN. It does not use connection tracking.
func NotOpening() []expr.Any {
	const flags, flagsOffset, syn, synAckRstFin = 1, 13, 0x02, 0x17
	return Join(IsProto(unix.IPPROTO_TCP), []expr.Any{
		&expr.Payload{DestRegister: Reg0, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: flags},
		&expr.Bitwise{SourceRegister: Reg0, DestRegister: Reg0, Len: flags, Mask: []byte{synAckRstFin}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: []byte{syn}},
	})
}

// NotNew matches all packets that do not start a new connection, including untracked packets.
func NotNew() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpEq) }

// Established matches the first reply of a connection and all packets after it.
func Established() []expr.Any {
	return ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED, expr.CmpOpNeq)
}

// Invalid matches packets that conntrack cannot assign to a connection.
func Invalid() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID, expr.CmpOpNeq) }

// Untracked matches packets that conntrack does not track.
func Untracked() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED, expr.CmpOpNeq) }

// Unconnected matches packets that belong to no tracked connection. For IPv6, this includes neighbor
// discovery and multicast group membership messages, which conntrack never tracks, regardless of their
// destination.
func (f Family) Unconnected() []expr.Any {
	if f == IPv4 {
		return Invalid() // In IPv4, packets are untracked only if the user's own firewall rules say so.
	}
	return ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED, expr.CmpOpNeq)
}

// dnatBit is the IPS_DST_NAT bit in a conntrack entry's status.
const dnatBit = 1 << 5

// NotRedirected matches connections whose destination was not rewritten by DNAT.
func NotRedirected() []expr.Any { return ctBits(expr.CtKeySTATUS, dnatBit, expr.CmpOpEq) }

func ctBits(key expr.CtKey, bits uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: Reg0},
		keep(bits),
		&expr.Cmp{Op: op, Register: Reg0, Data: make([]byte, 4)},
	}
}

// ViaOtherNode matches connections that entered the cluster through another node.
func ViaOtherNode() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: make([]byte, 4)},
	}
}

// Marked returns nftables expressions that test for the firewall mark that identifies the node through which
// a packet entered the cluster. With the operator CmpOpNeq they match packets that have such a mark, and with
// CmpOpEq they match packets that have none.
func Marked(op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Cmp{Op: op, Register: Reg0, Data: make([]byte, 4)},
	}
}

// Unmark removes a node's firewall mark from a packet.
func Unmark() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0},
		keep(^MarkMask),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0, SourceRegister: true},
	}
}

// RestoreMark copies the connection's mark to the packet.
func RestoreMark() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0, SourceRegister: true},
	}
}

// SaveMark copies the packet's mark to its connection.
func SaveMark() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0},
		&expr.Ct{Key: expr.CtKeyMARK, Register: Reg0, SourceRegister: true},
	}
}

func keep(bits uint32) expr.Any {
	return &expr.Bitwise{SourceRegister: Reg0, DestRegister: Reg0, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)}
}

// OriginalDirection matches packets from the side that opened the connection.
func OriginalDirection() []expr.Any { return direction(0) }

// ReplyDirection matches packets from the side that accepted the connection.
func ReplyDirection() []expr.Any { return direction(1) }

func direction(d byte) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyDIRECTION, Register: Reg0},
		&expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: []byte{d}},
	}
}

// SourceLocal matches packets from one of the host's own addresses.
func SourceLocal() []expr.Any {
	return addrType(&expr.Fib{Register: Reg0, FlagSADDR: true, ResultADDRTYPE: true})
}

// DestLocal matches packets to one of the host's own addresses.
func DestLocal() []expr.Any {
	return addrType(&expr.Fib{Register: Reg0, FlagDADDR: true, ResultADDRTYPE: true})
}

func addrType(fib *expr.Fib) []expr.Any {
	return []expr.Any{
		fib,
		&expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}

// IsProto matches one transport protocol.
func IsProto(p byte) []expr.Any {
	return []expr.Any{Proto(Reg0), &expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: []byte{p}}}
}

// Drop discards the packet.
func Drop() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}} }

// Return leaves the current nftables chain.
func Return() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}} }

// Jump continues in another nftables chain, and returns to the current chain unless the other chain issues a verdict.
func Jump(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

// Goto continues in another chain and does not return.
func Goto(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

// IfaceKey returns an interface name padded with zeros to the full length that the kernel compares.
func IfaceKey(name string) string {
	b := make([]byte, unix.IFNAMSIZ)
	copy(b[:len(b)-1], name)
	return string(b)
}

// AddrKey encodes an IP address as an nftables set key or as a field of such a key.
func AddrKey(a netip.Addr) string { return string(a.AsSlice()) }

// PortKey encodes a port as a field of an nftables set key, padded to the size of a register.
func PortKey(port uint16) string { return string([]byte{byte(port >> 8), byte(port), 0, 0}) }

// ProtoKey encodes a protocol number as a field of an nftables set key.
func ProtoKey(proto byte) string { return string([]byte{proto, 0, 0, 0}) }

// IndexKey encodes a number as an nftables set key in native byte order, which the kernel uses for its own numbers.
func IndexKey(i uint32) string { return string(binaryutil.NativeEndian.PutUint32(i)) }

// LastAddr returns the highest address of a prefix.
func LastAddr(p netip.Prefix) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	for i, m := range mask(p) {
		b[i] |= ^m
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// Subnets returns the elements of an nftables interval set for the given prefixes, which must not overlap.
func Subnets(prefixes []netip.Prefix) Elements {
	out := Elements{}
	for _, p := range prefixes {
		out.AddSubnet(p, Element{})
	}
	return out
}

// AddSubnet adds an IP prefix to an nftables interval set or interval map. For a map, the second argument
// provides the value or the target chain.
func (e Elements) AddSubnet(p netip.Prefix, to Element) {
	e.Add(Element{Key: AddrKey(p.Masked().Addr()), Data: to.Data, Goto: to.Goto})
	if end := LastAddr(p).Next(); end.IsValid() {
		e.Add(Element{Key: AddrKey(end), End: true})
	}
}
