package netkit

import (
	"net/netip"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Reg0 is the first of the sixteen 32-bit registers. The fields of a concatenated key are
// in consecutive ones.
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

// ToContainer matches packets that leave for a container.
func ToContainer() []expr.Any { return iface(expr.MetaKeyOIFNAME, expr.CmpOpEq) }

// NotToContainer matches all others.
func NotToContainer() []expr.Any { return iface(expr.MetaKeyOIFNAME, expr.CmpOpNeq) }

// FromTunnel matches packets that come in from another node, encrypted or not.
func FromTunnel() []expr.Any { return tunnel(expr.MetaKeyIIFNAME, expr.CmpOpEq) }

// ToTunnel matches packets that leave for another node.
func ToTunnel() []expr.Any { return tunnel(expr.MetaKeyOIFNAME, expr.CmpOpEq) }

// NotToTunnel matches all others.
func NotToTunnel() []expr.Any { return tunnel(expr.MetaKeyOIFNAME, expr.CmpOpNeq) }

// FromPlainTunnel matches what came in unencrypted.
func FromPlainTunnel() []expr.Any {
	return Join(FromTunnel(), ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, IfaceKey(EncryptedTunnel)))
}

// FromEncryptedTunnel matches what came in encrypted.
func FromEncryptedTunnel() []expr.Any {
	return ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, IfaceKey(EncryptedTunnel))
}

// ToNoEncryptedTunnel matches what leaves by any other interface.
func ToNoEncryptedTunnel() []expr.Any {
	return ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, IfaceKey(EncryptedTunnel))
}

// ToPlainTunnel matches what leaves unencrypted.
func ToPlainTunnel() []expr.Any {
	return Join(ToTunnel(), ToNoEncryptedTunnel())
}

// NotToLoopback matches what leaves by any interface but lo.
func NotToLoopback() []expr.Any {
	return ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, IfaceKey("lo"))
}

// NotFromOwn matches packets that came in by none of shoal's interfaces, nor from this host itself.
func NotFromOwn() []expr.Any { return notOwn(expr.MetaKeyIIFNAME) }

// NotToOwn matches packets that leave by none of shoal's interfaces, and are not for this host itself.
func NotToOwn() []expr.Any { return notOwn(expr.MetaKeyOIFNAME) }

func notOwn(key expr.MetaKey) []expr.Any {
	return Join(ifname(key, expr.CmpOpNeq, IfaceKey(Underlay)), ifname(key, expr.CmpOpNeq, IfaceKey("lo")),
		tunnel(key, expr.CmpOpNeq), iface(key, expr.CmpOpNeq))
}

func tunnel(key expr.MetaKey, op expr.CmpOp) []expr.Any { return ifname(key, op, Tunnel) }

func iface(key expr.MetaKey, op expr.CmpOp) []expr.Any { return ifname(key, op, IfacePrefix) }

// ifname compares only the bytes of name: a short name is a wildcard, one that is padded to
// full length is exact.
func ifname(key expr.MetaKey, op expr.CmpOp, name string) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: key, Register: Reg0},
		&expr.Cmp{Op: op, Register: Reg0, Data: []byte(name)},
	}
}

// Proto loads the transport protocol.
func Proto(reg uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg} }

// DestPort loads the destination port, which TCP, UDP and SCTP have in the
// same place.
func DestPort(reg uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

// ToPort matches packets to one port of a protocol.
func ToPort(proto byte, port uint16) []expr.Any {
	return Join(IsProto(proto), []expr.Any{
		DestPort(Reg0), &expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: []byte(PortKey(port)[:2])},
	})
}

// Continue applies the verdict that a map has for the key at Reg0.
func Continue(name string) expr.Any {
	return &expr.Lookup{SourceRegister: Reg0, SetName: name, IsDestRegSet: true, DestRegister: unix.NFT_REG_VERDICT}
}

func in(set string, invert bool) expr.Any {
	return &expr.Lookup{SourceRegister: Reg0, SetName: set, Invert: invert}
}

// New matches the first packet of a connection.
func New() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpNeq) }

// NotOpening matches TCP packets that do not open a connection, without connection tracking.
func NotOpening() []expr.Any {
	const flags, flagsOffset, syn, synAckRstFin = 1, 13, 0x02, 0x17
	return Join(IsProto(unix.IPPROTO_TCP), []expr.Any{
		&expr.Payload{DestRegister: Reg0, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: flags},
		&expr.Bitwise{SourceRegister: Reg0, DestRegister: Reg0, Len: flags, Mask: []byte{synAckRstFin}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: []byte{syn}},
	})
}

// NotNew matches all others, including untracked packets.
func NotNew() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpEq) }

// Established matches the first reply of a connection and all packets after it.
func Established() []expr.Any {
	return ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED, expr.CmpOpNeq)
}

// Invalid matches packets that conntrack cannot assign to a connection.
func Invalid() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID, expr.CmpOpNeq) }

// Untracked matches packets that conntrack leaves alone.
func Untracked() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED, expr.CmpOpNeq) }

// Unconnected matches packets of no connection. For IPv6, these include neighbor discovery and the membership
// of multicast groups, which conntrack leaves alone wherever they go.
func (f Family) Unconnected() []expr.Any {
	if f == IPv4 {
		return Invalid() // only a user's own rules make the kernel track less
	}
	return ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED, expr.CmpOpNeq)
}

// dnatBit is IPS_DST_NAT of a connection's status.
const dnatBit = 1 << 5

// NotRedirected matches connections whose destination was not rewritten.
func NotRedirected() []expr.Any { return ctBits(expr.CtKeySTATUS, dnatBit, expr.CmpOpEq) }

func ctBits(key expr.CtKey, bits uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: Reg0},
		keep(bits),
		&expr.Cmp{Op: op, Register: Reg0, Data: make([]byte, 4)},
	}
}

// ViaOtherNode matches connections that came in by another node.
func ViaOtherNode() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: make([]byte, 4)},
	}
}

// Marked matches packets with a node's mark (CmpOpNeq) or without one (CmpOpEq).
func Marked(op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Cmp{Op: op, Register: Reg0, Data: make([]byte, 4)},
	}
}

// Unmark removes a node's mark from a packet.
func Unmark() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0},
		keep(^MarkMask),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0, SourceRegister: true},
	}
}

// RestoreMark sets a packet's mark to that of its connection.
func RestoreMark() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: Reg0},
		keep(MarkMask),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: Reg0, SourceRegister: true},
	}
}

// SaveMark sets a connection's mark to that of its packet.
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

// ReplyDirection matches packets from the other side.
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

// Return leaves the chain.
func Return() []expr.Any { return []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}} }

// Jump continues in another chain, and returns here unless that chain has a verdict.
func Jump(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

// Goto continues in another chain and does not return.
func Goto(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

// IfaceKey returns an interface's name as the kernel compares it.
func IfaceKey(name string) string {
	b := make([]byte, unix.IFNAMSIZ)
	copy(b[:len(b)-1], name)
	return string(b)
}

// AddrKey returns an address as a key or as part of one.
func AddrKey(a netip.Addr) string { return string(a.AsSlice()) }

// PortKey returns a port as a field of a key, padded to a register.
func PortKey(port uint16) string { return string([]byte{byte(port >> 8), byte(port), 0, 0}) }

// ProtoKey returns a protocol as a field of a key.
func ProtoKey(proto byte) string { return string([]byte{proto, 0, 0, 0}) }

// IndexKey returns a number in the machine's byte order, as the kernel has its own numbers.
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

// Subnets returns the elements of an interval set for prefixes that do not overlap.
func Subnets(prefixes []netip.Prefix) Elements {
	out := Elements{}
	for _, p := range prefixes {
		out.AddSubnet(p, Element{})
	}
	return out
}

// AddSubnet adds a prefix to an interval set, or with the data or chain of to, to an
// interval map.
func (e Elements) AddSubnet(p netip.Prefix, to Element) {
	e.Add(Element{Key: AddrKey(p.Masked().Addr()), Data: to.Data, Goto: to.Goto})
	if end := LastAddr(p).Next(); end.IsValid() {
		e.Add(Element{Key: AddrKey(end), End: true})
	}
}
