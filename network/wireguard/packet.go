package wireguard

import (
	"encoding/binary"
	"math/bits"
)

// layout holds the header offsets of a TCP-over-IPv4 packet, which may be inside a tunnel and has no header
// options other than TCP options.
type layout struct{ udp, ip int }

// These are header lengths in bytes. tunnelHeaders is the total length of the UDP, VXLAN and Ethernet headers.
const (
	ipv4Header    = 20
	ipv6Header    = 40
	leastHeader   = 20 // the minimum length of a TCP header
	tunnelHeaders = 8 + 8 + 14
)

func (l layout) tcp() int        { return l.ip + ipv4Header }
func (l layout) tunnelled() bool { return l.ip != 0 }

const (
	protoTCP         = 6
	protoUDP         = 17
	protoDestination = 60 // the IPv6 destination options header
	etherIPv4        = 0x0800
	dontFragment     = 0x4000
)

// These are the TCP header flags.
const (
	flagFIN = 1
	flagPSH = 8
	flagACK = 16
	flagCWR = 128
)

// parse reports whether a packet is a complete TCP-over-IPv4 packet, tunneled or not. It returns the header
// offsets and the offset of the payload.
func parse(p []byte) (l layout, data int, ok bool) {
	switch {
	case len(p) < ipv6Header:
		return l, 0, false
	case p[0]>>4 == 6 && p[6] == protoUDP && int(binary.BigEndian.Uint16(p[4:])) == len(p)-ipv6Header:
		l = layout{ipv6Header, ipv6Header + tunnelHeaders}
	case isIPv4(p, protoUDP):
		l = layout{ipv4Header, ipv4Header + tunnelHeaders}
	}
	if len(p) < l.tcp()+leastHeader || !isIPv4(p[l.ip:], protoTCP) ||
		l.tunnelled() && (binary.BigEndian.Uint16(p[l.ip-2:]) != etherIPv4 || int(binary.BigEndian.Uint16(p[l.udp+4:])) != len(p)-l.udp) {
		return l, 0, false
	}
	data = l.tcp() + tcpHeader(p[l.tcp():])
	return l, data, data >= l.tcp()+leastHeader && data <= len(p)
}

// isIPv4 reports whether p is a complete, unfragmented IPv4 packet of the given protocol that has no IP options.
func isIPv4(p []byte, proto byte) bool {
	return p[0] == 0x45 && p[9] == proto && binary.BigEndian.Uint16(p[6:])&^dontFragment == 0 && int(binary.BigEndian.Uint16(p[2:])) == len(p)
}

func tcpHeader(tcp []byte) int { return int(tcp[12]>>4) * 4 }

// intact reports whether all checksums of a packet are correct. The kernel does not verify them after the
// packet has been merged into a larger packet.
func (l layout) intact(p []byte) bool {
	tcp := sum(0, p[l.tcp():])
	switch {
	case fold(sum(0, p[l.ip:l.tcp()])) != validChecksum || fold(add(tcp, pseudo(p[l.ip:], protoTCP, len(p)-l.tcp()))) != validChecksum:
		return false
	case !l.tunnelled():
		return true
	case l.udp == ipv4Header && fold(sum(0, p[:l.udp])) != validChecksum:
		return false
	case !l.hasUDPSum(p):
		return l.udp == ipv4Header // The UDP checksum is optional only over IPv4.
	}
	return fold(add(tcp, sum(pseudo(p, protoUDP, len(p)-l.udp), p[l.udp:l.tcp()]))) == validChecksum
}

func (l layout) hasUDPSum(p []byte) bool {
	return l.tunnelled() && binary.BigEndian.Uint16(p[l.udp+6:]) != 0
}

// setLength writes a packet's length into its IPv4 or IPv6 header. For IPv4, it also adds nth to the ID field
// and updates the header checksum.
func setLength(header []byte, length, nth int) {
	if header[0]>>4 == 6 {
		binary.BigEndian.PutUint16(header[4:], uint16(length-ipv6Header))
		return
	}
	binary.BigEndian.PutUint16(header[2:], uint16(length))
	binary.BigEndian.PutUint16(header[4:], binary.BigEndian.Uint16(header[4:])+uint16(nth))
	header[10], header[11] = 0, 0
	setSum(header[10:], sum(0, header))
}

// validChecksum is the one's complement sum of data that includes a correct checksum.
const validChecksum = 0xffff

// sum adds the 16-bit words of b to a running Internet checksum. Byte order affects only the byte order of
// the result, so it reads eight little-endian bytes at a time. Numbers that do not come from a packet must be
// byte-swapped before they are added; see turned.
func sum(of uint64, b []byte) uint64 {
	var carry uint64
	for ; len(b) >= 32; b = b[32:] {
		of, carry = bits.Add64(of, binary.LittleEndian.Uint64(b), carry)
		of, carry = bits.Add64(of, binary.LittleEndian.Uint64(b[8:]), carry)
		of, carry = bits.Add64(of, binary.LittleEndian.Uint64(b[16:]), carry)
		of, carry = bits.Add64(of, binary.LittleEndian.Uint64(b[24:]), carry)
	}
	for ; len(b) >= 8; b = b[8:] {
		of, carry = bits.Add64(of, binary.LittleEndian.Uint64(b), carry)
	}
	var rest [8]byte
	copy(rest[:], b)
	of, carry = bits.Add64(of, binary.LittleEndian.Uint64(rest[:]), carry)
	of, carry = bits.Add64(of, 0, carry)
	return of + carry
}

// add adds two partial Internet checksums, with end-around carry.
func add(a, b uint64) uint64 {
	of, carry := bits.Add64(a, b, 0)
	return of + carry
}

func fold(of uint64) uint16 {
	for of > 0xffff {
		of = of>>16 + of&0xffff
	}
	return uint16(of)
}

func byteSwapped(n int) uint64 { return uint64(bits.ReverseBytes16(uint16(n))) }

// pseudo returns the partial checksum of the TCP or UDP pseudo header, which consists of the addresses, the
// protocol and the length.
func pseudo(ip []byte, proto, length int) uint64 {
	if ip[0]>>4 == 6 {
		return sum(byteSwapped(proto)+byteSwapped(length), ip[8:40])
	}
	return sum(byteSwapped(proto)+byteSwapped(length), ip[12:20])
}

// setSum writes the final checksum into field. The sum must have been computed with the field set to zero.
func setSum(field []byte, of uint64) { binary.LittleEndian.PutUint16(field, ^fold(of)) }

// setUDPSum is like setSum, but writes 0xffff instead of zero, because a zero UDP checksum means that there
// is no checksum.
func setUDPSum(field []byte, of uint64) {
	if setSum(field, of); field[0] == 0 && field[1] == 0 {
		field[0], field[1] = 0xff, 0xff
	}
}
