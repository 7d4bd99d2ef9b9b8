package netkit

import (
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Family is an IP version. Its methods match and change addresses: they are at another place
// of a packet in each version, and need one register in IPv4 and four in IPv6. A table is of
// one family, and its rules are written once for both.
type Family byte

// The families, with the kernel's numbers for tables and address translation.
const (
	IPv4 Family = unix.NFPROTO_IPV4
	IPv6 Family = unix.NFPROTO_IPV6
)

// FamilyOf returns the family of an address.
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

// table returns the kernel's description of a table.
func (f Family) table(name string) *nftables.Table {
	return &nftables.Table{Name: name, Family: nftables.TableFamily(f)}
}

// AddrType returns the type of addresses in sets.
func (f Family) AddrType() nftables.SetDatatype {
	if f == IPv4 {
		return nftables.TypeIPAddr
	}
	return nftables.TypeIP6Addr
}

// header says where packets have their addresses.
type header struct{ source, dest, length uint32 }

func (f Family) header() header {
	if f == IPv4 {
		return header{12, 16, net.IPv4len}
	}
	return header{8, 24, net.IPv6len}
}

// After returns the first register after an address that is loaded to reg.
func (f Family) After(reg uint32) uint32 { return reg + f.header().length/4 }

// Source loads the source address.
func (f Family) Source(reg uint32) expr.Any { return f.load(reg, f.header().source) }

// Dest loads the destination address.
func (f Family) Dest(reg uint32) expr.Any { return f.load(reg, f.header().dest) }

func (f Family) load(reg, offset uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.header().length}
}

// SetSource writes another source address into a packet of ICMP itself, whatever its connection.
func SetSource(a netip.Addr) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: Reg0, Data: a.AsSlice()}, StoreAddr(FamilyOf(a).Source(Reg0))}
}

// StoreAddr writes the address at Reg0 into a field of the packet, as Source or Dest loads it, and corrects
// the checksum that covers the field: for IPv4, that of the header alone.
func StoreAddr(field expr.Any) expr.Any {
	at := field.(*expr.Payload)
	write := &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: Reg0, Base: at.Base, Offset: at.Offset, Len: at.Len,
		CsumType: expr.CsumTypeInet, CsumOffset: 10,
	}
	if at.Len == net.IPv6len {
		// The checksums of TCP, UDP and ICMPv6 include the addresses; the header has none. But the library
		// sends the flag only with the place of a header's checksum. The kernel writes that one before the
		// field, so it does no harm in there.
		write.CsumFlags, write.CsumOffset = unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR, at.Offset
	}
	return write
}

// SourceNAT rewrites the source address to a.
func SourceNAT(a netip.Addr) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: Reg0, Data: a.AsSlice()}, FamilyOf(a).NAT(expr.NATTypeSourceNAT)}
}

// NAT rewrites the source or the destination to the address at Reg0.
func (f Family) NAT(kind expr.NATType) *expr.NAT {
	return &expr.NAT{Type: kind, Family: uint32(f), RegAddrMin: Reg0}
}

// SourceIn matches the source address against a set.
func (f Family) SourceIn(set string) []expr.Any { return []expr.Any{f.Source(Reg0), in(set, false)} }

// SourceNotIn is its opposite.
func (f Family) SourceNotIn(set string) []expr.Any { return []expr.Any{f.Source(Reg0), in(set, true)} }

// DestIn matches the destination address against a set.
func (f Family) DestIn(set string) []expr.Any { return []expr.Any{f.Dest(Reg0), in(set, false)} }

// DestNotIn is its opposite.
func (f Family) DestNotIn(set string) []expr.Any { return []expr.Any{f.Dest(Reg0), in(set, true)} }

// PairIn matches source and destination together against a set.
func (f Family) PairIn(set string) []expr.Any {
	return []expr.Any{f.Source(Reg0), f.Dest(f.After(Reg0)), in(set, false)}
}

// within matches an address field against a prefix. The kernel loads and masks four bytes without calling a
// function, so a short prefix looks at no more, and a whole IPv6 address has no mask.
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

// masked matches some bits of a field.
func masked(field expr.Any, mask, want []byte) []expr.Any {
	return []expr.Any{
		field,
		&expr.Bitwise{SourceRegister: Reg0, DestRegister: Reg0, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))},
		&expr.Cmp{Op: expr.CmpOpEq, Register: Reg0, Data: want},
	}
}

// mask returns a prefix's mask in the length of its family.
func mask(p netip.Prefix) []byte { return net.CIDRMask(p.Bits(), p.Addr().BitLen()) }

// SourceWithin matches packets from a subnet.
func SourceWithin(p netip.Prefix) []expr.Any { return within(FamilyOf(p.Addr()).Source(Reg0), p) }

// loopback is what a host sends to itself.
func (f Family) loopback() netip.Prefix {
	if f == IPv4 {
		return netip.MustParsePrefix("127.0.0.0/8")
	}
	return netip.PrefixFrom(netip.IPv6Loopback(), 128)
}

// DestWithin matches packets to a range.
func DestWithin(p netip.Prefix) []expr.Any { return within(FamilyOf(p.Addr()).Dest(Reg0), p) }

// SourceLoopback matches packets from 127.0.0.0/8 or ::1, sent by processes of the host.
func (f Family) SourceLoopback() []expr.Any { return within(f.Source(Reg0), f.loopback()) }

// DestLoopback matches packets to 127.0.0.0/8 or ::1.
func (f Family) DestLoopback() []expr.Any { return within(f.Dest(Reg0), f.loopback()) }

// DestOtherLoopback matches packets to 127.0.0.0/8 except for 127.0.0.1, which localhost
// means. Programs expect the other addresses to be free of published ports: many hosts have
// their DNS resolver at 127.0.0.53. IPv6 has no others.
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

// NotToGateway matches all others.
func (f Family) NotToGateway() []expr.Any {
	return []expr.Any{f.Dest(Reg0), &expr.Cmp{Op: expr.CmpOpNeq, Register: Reg0, Data: f.Gateway().AsSlice()}}
}

// Reject answers as a closed port does. The rule for TCP comes first, since only TCP has
// resets.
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

// ICMP returns the number of the family's control protocol.
func (f Family) ICMP() byte {
	if f == IPv4 {
		return unix.IPPROTO_ICMP
	}
	return unix.IPPROTO_ICMPV6
}
