package wireguard

import (
	"encoding/binary"

	"golang.zx2c4.com/wireguard/device"
)

// gsoPacket is a large TCP packet, tunneled or not, that the kernel has left for this process to segment. It
// also tracks the progress of the segmentation.
type gsoPacket struct {
	whole              []byte
	udp, ip, tcp, data int  // header and payload offsets; udp and ip are zero if the packet is not tunneled
	size               int  // payload size of each segment except the last
	sums               bool // the outer tunnel packets have UDP checksums
	at, count          int  // offset of the next segment's payload, and the number of segments written so far
}

func newGSOPacket(h virtio, p []byte) (s gsoPacket, ok bool) {
	s = gsoPacket{whole: p, udp: h.udp(), ip: h.ip(), tcp: h.sumFrom(), size: h.size(), sums: h.flags()&sumsTunnel != 0}
	if len(p) == 0 {
		return gsoPacket{}, false
	}
	outer := ipv4Header
	switch h.gso() {
	case gsoTCP:
		s.udp, s.ip, s.sums, outer = 0, 0, false, 0
	case gsoOverIPv6:
		outer = ipv6Header
	}
	if h.gso() != gsoOf(p, layout{s.udp, s.ip}) || h.flags()&needsSum == 0 || s.size == 0 ||
		s.udp < outer || outer > 0 && s.ip < s.udp+8 || s.tcp < s.ip+20 || len(p) < s.tcp+20 || p[s.ip]>>4 != 4 {
		return gsoPacket{}, false
	}
	s.data = s.tcp + tcpHeader(p[s.tcp:])
	s.at = s.data
	if s.data < s.tcp+20 || s.data+s.size > device.MaxContentSize || !s.more() {
		return gsoPacket{}, false
	}
	return s, true
}

func (s *gsoPacket) more() bool { return s.at < len(s.whole) }

// next writes the next segment as the kernel would have sent it, and returns its length.
func (s *gsoPacket) next(to []byte) (length int) {
	n := min(s.size, len(s.whole)-s.at)
	length = s.data + n
	p := to[:length]
	copy(p, s.whole[:s.data])
	copy(p[s.data:], s.whole[s.at:s.at+n])
	ip, tcp := p[s.ip:], p[s.tcp:]

	if s.udp != 0 {
		setLength(p[:s.udp], length, s.count)
		binary.BigEndian.PutUint16(p[s.udp+4:], uint16(length-s.udp))
	}
	setLength(p[s.ip:s.tcp], len(ip), s.count)

	binary.BigEndian.PutUint32(tcp[4:], binary.BigEndian.Uint32(tcp[4:])+uint32(s.at-s.data))
	if s.count > 0 {
		tcp[13] &^= flagCWR
	}
	s.at, s.count = s.at+n, s.count+1
	if s.more() {
		tcp[13] &^= flagFIN | flagPSH
	}
	tcp[atTCPSum], tcp[atTCPSum+1] = 0, 0
	ahead := pseudo(ip, protoTCP, len(tcp))
	setSum(tcp[atTCPSum:], sum(ahead, tcp))

	if s.sums {
		// A TCP segment with a correct checksum sums to the complement of its pseudo header's sum, so its
		// payload does not need to be summed again for the UDP checksum.
		p[s.udp+6], p[s.udp+7] = 0, 0
		of := sum(pseudo(p, protoUDP, length-s.udp), p[s.udp:s.tcp])
		setUDPSum(p[s.udp+6:], add(of, uint64(^fold(ahead))))
	}
	return length
}
