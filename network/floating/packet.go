package floating

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
)

// Hosts on a link find each other with ARP in IPv4 and with neighbor discovery in IPv6. This file builds and
// parses the Ethernet frames of these protocols that concern one floating IP.

// message is the kind of ARP or neighbor discovery message that another machine sent about an IP address.
type message int

const (
	unrelated message = iota
	asks              // the sender wants to use the IP address and probes whether another machine has it
	claims            // the sender has the IP address
)

const (
	etherARP  = 0x0806
	etherIPv6 = 0x86dd

	etherHeader = 14
	arpSize     = 28
	ipv6Header  = 40
	protoICMPv6 = 58

	neighborSolicitation  = 135
	neighborAdvertisement = 136
)

var (
	broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	allNodes     = netip.MustParseAddr("ff02::1")
)

// etherType returns the EtherType of the address resolution protocol for an IP address: ARP for IPv4, IPv6
// for neighbor discovery.
func etherType(a netip.Addr) uint16 {
	if a.Is4() {
		return etherARP
	}
	return etherIPv6
}

// probeFrame returns a probe frame that asks whether another machine has an IP address, as specified in RFC
// 5227 and RFC 4862.
func probeFrame(a netip.Addr, from net.HardwareAddr) []byte {
	if a.Is4() {
		return arp(from, netip.IPv4Unspecified(), a)
	}
	// This is the solicited-node multicast group, which contains all hosts whose address ends in the same
	// three bytes.
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	target := a.As16()
	copy(group[13:], target[13:])
	return discovery(from, netip.IPv6Unspecified(), netip.AddrFrom16(group), neighborSolicitation, 0, target[:])
}

// announcement returns a frame that tells all machines on the link that this host now has the IP address.
func announcement(a netip.Addr, from net.HardwareAddr) []byte {
	if a.Is4() {
		return arp(from, a, a)
	}
	const (
		override   = 1 << 5 // flag that overrides the neighbors' cache entries
		linkOption = 2      // option type for the target's MAC address; the option's length is in units of 8 bytes
	)
	return discovery(from, a, allNodes, neighborAdvertisement, override, slices.Concat(a.AsSlice(), []byte{linkOption, 1}, from))
}

func arp(from net.HardwareAddr, sender, target netip.Addr) []byte {
	f := slices.Concat(broadcastMAC, from)
	f = binary.BigEndian.AppendUint16(f, etherARP)
	// hardware type Ethernet, protocol type IPv4, their address lengths, and the request opcode
	f = append(f, 0, 1, 8, 0, 6, 4, 0, 1)
	return slices.Concat(f, from, sender.AsSlice(), make([]byte, 6), target.AsSlice())
}

// discovery builds an IPv6 neighbor discovery frame. body starts with the target address.
func discovery(from net.HardwareAddr, source, dest netip.Addr, kind, flags byte, body []byte) []byte {
	to := dest.As16()
	f := slices.Concat([]byte{0x33, 0x33}, to[12:], from)
	f = binary.BigEndian.AppendUint16(f, etherIPv6)
	f = append(f, 0x60, 0, 0, 0)
	f = binary.BigEndian.AppendUint16(f, uint16(8+len(body)))
	// The hop limit must be 255, because a packet with a lower limit could have come from another network.
	f = append(f, protoICMPv6, 255)
	f = slices.Concat(f, source.AsSlice(), to[:])
	icmp := slices.Concat([]byte{kind, 0, 0, 0, flags, 0, 0, 0}, body)
	binary.BigEndian.PutUint16(icmp[2:], checksum(source, dest, icmp))
	return append(f, icmp...)
}

// checksum computes the checksum of an ICMPv6 message whose checksum field is zero.
func checksum(source, dest netip.Addr, icmp []byte) uint16 {
	all := slices.Concat(source.AsSlice(), dest.AsSlice())
	all = binary.BigEndian.AppendUint32(all, uint32(len(icmp)))
	all = append(append(all, 0, 0, 0, protoICMPv6), icmp...)
	if len(all)%2 == 1 {
		all = append(all, 0)
	}
	sum := uint32(0)
	for i := 0; i < len(all); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(all[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// read parses an Ethernet frame. It returns what the frame says about the IP address a, and the sender's MAC address.
func read(frame []byte, a netip.Addr) (message, net.HardwareAddr) {
	if len(frame) < etherHeader || binary.BigEndian.Uint16(frame[12:]) != etherType(a) {
		return unrelated, nil
	}
	from, body := net.HardwareAddr(slices.Clone(frame[6:12])), frame[etherHeader:]
	if a.Is4() {
		return readARP(body, a), from
	}
	return readDiscovery(body, a), from
}

func readARP(b []byte, a netip.Addr) message {
	if len(b) < arpSize {
		return unrelated
	}
	sender, target := netip.AddrFrom4([4]byte(b[14:18])), netip.AddrFrom4([4]byte(b[24:28]))
	switch {
	case sender == a:
		return claims
	case sender.IsUnspecified() && target == a && b[7] == 1:
		return asks
	}
	return unrelated
}

func readDiscovery(b []byte, a netip.Addr) message {
	if len(b) < ipv6Header+24 || b[6] != protoICMPv6 || b[7] != 255 || netip.AddrFrom16([16]byte(b[ipv6Header+8:ipv6Header+24])) != a {
		return unrelated
	}
	switch b[ipv6Header] {
	case neighborAdvertisement:
		return claims
	case neighborSolicitation:
		if netip.AddrFrom16([16]byte(b[8:24])).IsUnspecified() {
			return asks
		}
	}
	return unrelated
}

// filter returns a BPF program that makes the kernel drop frames that are not about the given IP address,
// because there may be many such frames.
func filter(a netip.Addr) ([]bpf.RawInstruction, error) {
	const (
		arpSender = etherHeader + 14
		arpTarget = etherHeader + 24
		protocol  = etherHeader + 6
		target    = etherHeader + ipv6Header + 8 + 12 // the last four bytes of the target address
	)
	last := a.AsSlice()
	is := bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(last[len(last)-4:])}
	yes, no := bpf.RetConstant{Val: 1 << 16}, bpf.RetConstant{Val: 0}
	either, both := is, is
	either.SkipTrue, both.SkipFalse = 2, 1
	if a.Is4() {
		return bpf.Assemble([]bpf.Instruction{bpf.LoadAbsolute{Off: arpSender, Size: 4}, either, bpf.LoadAbsolute{Off: arpTarget, Size: 4}, both, yes, no})
	}
	return bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: protocol, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: protoICMPv6, SkipFalse: 3},
		bpf.LoadAbsolute{Off: target, Size: 4},
		both, yes, no,
	})
}
