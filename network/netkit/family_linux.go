package netkit

import (
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Family is an IP version. Its methods build nftables expressions that match and modify addresses. The
// addresses are at different packet offsets in each version, and take one register in IPv4 and four in IPv6.
// Each table belongs to one family, but the code for its rules is written once for both.
type Family byte

// The values of the families are the kernel's numbers for them in nftables tables and NAT expressions.
const (
	IPv4 Family = unix.NFPROTO_IPV4
	IPv6 Family = unix.NFPROTO_IPV6
)

// FamilyOf returns the IP version of an address.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return IPv4
	}
	return IPv6
}

func (f Family) String() string {
	if f == IPv4 {
		return "IPv4"
	}
	return "IPv6"
}

// table returns the nftables table of this family with the given name.
func (f Family) table(name string) *nftables.Table {
	return &nftables.Table{Name: name, Family: nftables.TableFamily(f)}
}

// AddrType returns the nftables data type for this family's addresses in sets.
func (f Family) AddrType() nftables.SetDatatype {
	if f == IPv4 {
		return nftables.TypeIPAddr
	}
	return nftables.TypeIP6Addr
}

// header holds the offsets and the length of the addresses in an IP header.
type header struct{ source, dest, length uint32 }

func (f Family) header() header {
	if f == IPv4 {
		return header{12, 16, net.IPv4len}
	}
	return header{8, 24, net.IPv6len}
}

// After returns the first free nftables register after an address that is loaded into reg.
func (f Family) After(reg uint32) uint32 { return reg + f.header().length/4 }

// Source loads the packet's source address into a register.
func (f Family) Source(reg uint32) expr.Any { return f.load(reg, f.header().source) }

// Dest loads the packet's destination address into a register.
func (f Family) Dest(reg uint32) expr.Any { return f.load(reg, f.header().dest) }

func (f Family) load(reg, offset uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.header().length}
}

// SetSource overwrites the source address in an ICMP packet directly, regardless of the connection that the
// packet belongs to.
func SetSource(a netip.Addr) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: Reg0, Data: a.AsSlice()}, StoreAddr(FamilyOf(a).Source(Reg0))}
}

// StoreAddr writes the address in Reg0 into a packet field, which is given as an expression from Source or
// Dest. It also updates the checksum that covers the field. For IPv4, it updates only the IP header checksum.
func StoreAddr(field expr.Any) expr.Any {
	at := field.(*expr.Payload)
	write := &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: Reg0, Base: at.Base, Offset: at.Offset, Len: at.Len,
		CsumType: expr.CsumTypeInet, CsumOffset: 10,
	}
	if at.Len == net.IPv6len {
		// The TCP, UDP and ICMPv6 checksums cover the addresses, and the IPv6 header has no checksum. But the
		// nftables library sends the pseudo-header flag only together with a header checksum offset. Point
		// that offset at the address field itself: the kernel writes the checksum first and then overwrites
		// it with the address, so it does no harm.
		write.CsumFlags, write.CsumOffset = unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR, at.Offset
	}
	return write
}

// SourceNAT rewrites the source address to a.
func SourceNAT(a netip.Addr) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: Reg0, Data: a.AsSlice()}, FamilyOf(a).NAT(expr.NATTypeSourceNAT)}
}

// NAT returns an expression that rewrites the source or destination address to the address in Reg0.
func (f Family) NAT(kind expr.NATType) *expr.NAT {
	return &expr.NAT{Type: kind, Family: uint32(f), RegAddrMin: Reg0}
}

// SourceIn matches the source address against a set.
func (f Family) SourceIn(set string) []expr.Any { return []expr.Any{f.Source(Reg0), in(set, false)} }

// SourceNotIn matches packets whose source address is not in a set.
func (f Family) SourceNotIn(set string) []expr.Any { return []expr.Any{f.Source(Reg0), in(set, true)} }

// DestIn matches the destination address against a set.
func (f Family) DestIn(set string) []expr.Any { return []expr.Any{f.Dest(Reg0), in(set, false)} }

// DestNotIn matches packets whose destination address is not in a set.
func (f Family) DestNotIn(set string) []expr.Any { return []expr.Any{f.Dest(Reg0), in(set, true)} }

// PairIn matches the pair of source and destination address against a set.
func (f Family) PairIn(set string) []expr.Any {
	return []expr.Any{f.Source(Reg0), f.Dest(f.After(Reg0)), in(set, false)}
}

// within matches an address field against a prefix. The kernel has a fast path for loading and masking four
// bytes, so a prefix of up to 32 bits loads only four bytes, and a full IPv6 address is compared without a
// mask.
func within(field expr.Any, p netip.Prefix) []expr.Any {
	const word = 4
	m, want := mask(p), p.Masked().Addr().AsSlice()
	switch {
	case p.Bits() <= 8*word:
		first := *field.(*expr.Payload)
		first.Len = word
		return masked(&first, m[:word], want[:word])
	case p.IsSingleIP():
		return []expr.Any{field, &expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: want}}
	}
	return masked(field, m, want)
}

// masked returns nftables expressions that apply a bit mask to a packet field and compare the result with the
// expected value.
func masked(field expr.Any, mask, want []byte) []expr.Any {
	return []expr.Any{
		field,
		&expr.Bitwise{SourceRegister: Reg0, DestRegister: Reg0, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))},
		&expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: want},
	}
}

// mask returns the netmask of a prefix: 4 bytes for IPv4 and 16 bytes for IPv6.
func mask(p netip.Prefix) []byte { return net.CIDRMask(p.Bits(), p.Addr().BitLen()) }

// SourceWithin matches packets from a subnet.
func SourceWithin(p netip.Prefix) []expr.Any { return within(FamilyOf(p.Addr()).Source(Reg0), p) }

// loopback returns the loopback range of this IP version.
func (f Family) loopback() netip.Prefix {
	if f == IPv4 {
		return netip.MustParsePrefix("127.0.0.0/8")
	}
	return netip.PrefixFrom(netip.IPv6Loopback(), 128)
}

// DestWithin matches packets whose destination address is in a subnet.
func DestWithin(p netip.Prefix) []expr.Any { return within(FamilyOf(p.Addr()).Dest(Reg0), p) }

// SourceLoopback matches packets from 127.0.0.0/8 or ::1, sent by processes of the host.
func (f Family) SourceLoopback() []expr.Any { return within(f.Source(Reg0), f.loopback()) }

// DestLoopback matches packets to 127.0.0.0/8 or ::1.
func (f Family) DestLoopback() []expr.Any { return within(f.Dest(Reg0), f.loopback()) }

// DestOtherLoopback matches packets to 127.0.0.0/8, except for 127.0.0.1 (localhost). Programs expect
// published ports not to affect the other loopback addresses. For example, many hosts run their DNS resolver
// on 127.0.0.53. IPv6 has only one loopback address.
func (f Family) DestOtherLoopback() []expr.Any {
	localhost := netip.IPv6Loopback()
	if f == IPv4 {
		localhost = Localhost
	}
	return append(f.DestLoopback(), f.Dest(Reg0), &expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: localhost.AsSlice()})
}

// Gateway returns the address at which containers reach their host.
func (f Family) Gateway() netip.Addr {
	if f == IPv4 {
		return Gateway
	}
	return Gateway6
}

// DestGateway matches packets to the containers' gateway itself.
func (f Family) DestGateway() []expr.Any {
	g := f.Gateway()
	return within(f.Dest(Reg0), netip.PrefixFrom(g, g.BitLen()))
}

// NotToGateway matches packets that are not addressed to the containers' gateway.
func (f Family) NotToGateway() []expr.Any {
	return []expr.Any{f.Dest(Reg0), &expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: f.Gateway().AsSlice()}}
}

// Reject returns rules that reject matching packets in the same way as a closed port: with a reset for TCP,
// and with ICMP port unreachable otherwise. The TCP rule comes first, because only TCP has resets.
func (f Family) Reject(why string, match []expr.Any) []Rule {
	portUnreachable := uint8(icmpPortUnreach)
	if f == IPv6 {
		portUnreachable = icmp6PortUnreach
	}
	return []Rule{
		{Why: why, Exprs: Join(match, IsProto(unix.IPPROTO_TCP), []expr.Any{
			&expr.Reject{Type: unix.NFT_REJECT_TCP_RST},
		})},
		{Why: why, Exprs: Join(match, []expr.Any{
			&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable},
		})},
	}
}

const (
	icmpPortUnreach  = 3
	icmp6PortUnreach = 4
)

// ICMP returns the protocol number of ICMP for IPv4, or of ICMPv6 for IPv6.
func (f Family) ICMP() byte {
	if f == IPv4 {
		return unix.IPPROTO_ICMP
	}
	return unix.IPPROTO_ICMPV6
}
