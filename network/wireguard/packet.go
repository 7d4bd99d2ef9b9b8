package wireguard

import (
	"encoding/binary"
	"math/bits"
)

// layout has the offsets of the headers of a packet that is TCP over IPv4, in a tunnel or not, and has no
// options except TCP's.
type layout struct{ udp, ip int }

// Lengths of headers. tunnelHeaders are those of UDP, VXLAN and Ethernet.
const (
	ipv4Header    = 20
	ipv6Header    = 40
	leastHeader   = 20 // of TCP
	tunnelHeaders = 8 + 8 + 14
)

func (l layout) tcp() int        { return l.ip + ipv4Header }
func (l layout) tunnelled() bool { return l.ip != 0 }

const (
	protoTCP         = 6
	protoUDP         = 17
	protoDestination = 60 // IPv6's options for the receiver
	etherIPv4        = 0x0800
	dontFragment     = 0x4000
)

// TCP's flags.
const (
	flagFIN = 1
	flagPSH = 8
	flagACK = 16
	flagCWR = 128
)

// parse reports whether a packet has such a layout and is complete, and returns the offset of its data.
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

// isIPv4 reports whether p is a whole packet of a protocol, without options.
func isIPv4(p []byte, proto byte) bool {
	return p[0] == 0x45 && p[9] == proto && binary.BigEndian.Uint16(p[6:])&^dontFragment == 0 && int(binary.BigEndian.Uint16(p[2:])) == len(p)
}

func tcpHeader(tcp []byte) int { return int(tcp[12]>>4) * 4 }

// intact reports whether all checksums of a packet are right: the kernel does not check them once the packet is
// part of a larger one.
func (l layout) intact(p []byte) bool {
	tcp := sum(0, p[l.tcp():])
	switch {
	case fold(sum(0, p[l.ip:l.tcp()])) != right || fold(add(tcp, pseudo(p[l.ip:], protoTCP, len(p)-l.tcp()))) != right:
		return false
	case !l.tunnelled():
		return true
	case l.udp == ipv4Header && fold(sum(0, p[:l.udp])) != right:
		return false
	case !l.hasUDPSum(p):
		return l.udp == ipv4Header // only there may it be missing
	}
	return fold(add(tcp, sum(pseudo(p, protoUDP, len(p)-l.udp), p[l.udp:l.tcp()]))) == right
}

func (l layout) hasUDPSum(p []byte) bool {
	return l.tunnelled() && binary.BigEndian.Uint16(p[l.udp+6:]) != 0
}

// setLength writes the length of a packet into its IP header, of either version. nth is added to IPv4's ID.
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

// right is what data adds up to together with its correct checksum.
const right = 0xffff

// sum adds 16-bit words. Byte order changes nothing but the byte order of the result, so it
// reads little-endian, eight bytes at a time. Our own numbers must be swapped for that: see
// turned.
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

// add adds two sums.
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

func turned(n int) uint64 { return uint64(bits.ReverseBytes16(uint16(n))) }

// pseudo returns the sum of the pseudo header of TCP or UDP: addresses, protocol and length.
func pseudo(ip []byte, proto, length int) uint64 {
	if ip[0]>>4 == 6 {
		return sum(turned(proto)+turned(length), ip[8:40])
	}
	return sum(turned(proto)+turned(length), ip[12:20])
}

// setSum writes the checksum for a sum in which its own field was zero.
func setSum(field []byte, of uint64) { binary.LittleEndian.PutUint16(field, ^fold(of)) }

// setUDPSum is setSum for UDP, where zero means that there is no checksum.
func setUDPSum(field []byte, of uint64) {
	if setSum(field, of); field[0] == 0 && field[1] == 0 {
		field[0], field[1] = 0xff, 0xff
	}
}
