package wireguard

import (
	"bytes"
	"encoding/binary"
)

// mergedPacket is a run of consecutive packets of one TCP connection that is passed to the kernel as a single packet.
type mergedPacket struct {
	layout
	first, last int    // indexes of the first and last packet; coalescer.next links the packets in between
	count       int    // number of packets
	connection  []byte // the addresses and ports that identify the connection; nil unless the packet is TCP
	data        int    // offset of the TCP payload in each packet
	size        int    // payload size of each packet except the last
	length      int    // total length of the merged packet
	seq         uint32 // the next expected TCP sequence number
	flags       byte   // TCP flags of the last packet
	closed      bool   // no more packets can be appended
}

// coalescer merges consecutive TCP packets (receive offload) and reuses its memory between calls.
type coalescer struct {
	runs []mergedPacket
	next []int
}

const (
	// maxMergedPackets is the maximum number of packets that are merged into one packet. A writev call accepts at most
	// 1024 buffers.
	maxMergedPackets = 128
	// maxMergedLength is the maximum size of a merged packet, which is limited by the 16-bit length field of the IP header.
	maxMergedLength = 1<<16 - 1
)

// plan decides which packets to merge before they are passed to the kernel. The packets of each connection
// stay in order.
func (m *coalescer) plan(packets [][]byte) []mergedPacket {
	m.runs, m.next = m.runs[:0], m.next[:0]
	for i, p := range packets {
		m.next = append(m.next, 0)
		r := mergedPacket{first: i, last: i, count: 1, length: len(p), closed: true}
		if l, data, ok := parse(p); ok {
			tcp := l.tcp()
			r.layout, r.connection = l, p[tcp-8:tcp+4] // The IP addresses and TCP ports are adjacent in the packet.
			if l.mergeable(p, data) {
				r.data, r.size, r.flags = data, len(p)-data, p[tcp+13]
				r.seq = binary.BigEndian.Uint32(p[tcp+4:]) + uint32(r.size)
				r.closed = r.flags&flagPSH != 0
				if before := m.latest(r.connection); before != nil && before.takes(packets[before.first], p, r) {
					m.next[before.last] = i
					before.add(r)
					continue
				}
			}
		}
		m.runs = append(m.runs, r)
	}
	return m.runs
}

// mergeable reports whether a packet can be merged with others. The packet must have the don't-fragment flag,
// because merging discards the IPv4 ID, which only fragments need.
func (l layout) mergeable(p []byte, data int) bool {
	return data < len(p) && p[l.tcp()+13]&^flagPSH == flagACK &&
		binary.BigEndian.Uint16(p[l.ip+6:]) == dontFragment && l.intact(p)
}

// latest returns the most recent merged packet of a connection. A new packet may be appended only to that
// one, so that packets are not reordered.
func (m *coalescer) latest(connection []byte) *mergedPacket {
	for i := len(m.runs) - 1; i >= 0; i-- {
		if r := &m.runs[i]; bytes.Equal(r.connection, connection) {
			return r
		}
	}
	return nil
}

// takes reports whether a packet directly continues the merged packet and has the same headers as its first packet.
func (r *mergedPacket) takes(first, p []byte, next mergedPacket) bool {
	ip, tcp := r.ip, r.tcp()
	return !r.closed && r.count < maxMergedPackets && next.layout == r.layout && next.data == r.data && next.size <= r.size &&
		r.length+next.size+len(options) <= maxMergedLength &&
		binary.BigEndian.Uint32(p[tcp+4:]) == r.seq &&
		(!r.tunnelled() || sameIP(first, p) &&
			same(first, p, r.udp, r.udp+4) && // The next comparison skips the UDP length and checksum.
			same(first, p, r.udp+8, ip)) &&
		sameIP(first[ip:], p[ip:]) &&
		same(first, p, tcp, tcp+4) && // The next comparison skips the TCP sequence number.
		same(first, p, tcp+8, tcp+13) && // The next comparison skips the TCP flags, which mergeable has checked.
		same(first, p, tcp+14, tcp+atTCPSum) && // The next comparison skips the TCP checksum.
		same(first, p, tcp+18, r.data)
}

// sameIP compares two IP headers, except for length, ID and checksum.
func sameIP(a, b []byte) bool {
	if a[0]>>4 == 6 {
		return same(a, b, 0, 4) && same(a, b, 6, ipv6Header)
	}
	return same(a, b, 0, 2) && same(a, b, 6, 10) && same(a, b, 12, ipv4Header)
}

func same(a, b []byte, from, to int) bool { return bytes.Equal(a[from:to], b[from:to]) }

func (r *mergedPacket) add(next mergedPacket) {
	r.closed = next.closed || next.size < r.size
	r.last, r.seq, r.flags = next.last, next.seq, next.flags
	r.length += next.size
	r.count++
}

// options is an IPv6 destination options header that has no effect. It uses the experimental option type from
// RFC 4727, because a padding option must not be this long. Its purpose is to move the UDP header further
// back: the kernel assumes an Ethernet header, which a tun device does not have, and rejects a tunneled
// packet whose UDP header would then start too early.
const options = "\x11\x01\x1e\x0c" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// maxHeaderBytes is the maximum number of bytes that mergedPacket.header writes.
const maxHeaderBytes = tunnelHeader + ipv6Header + len(options) + tunnelHeaders + ipv4Header + 60

// header writes the headers of the merged packet into to, and returns them.
func (r *mergedPacket) header(to, first []byte) []byte {
	l, more := r.layout, 0
	if r.tunnelled() {
		more = len(options)
		l = layout{l.udp + more, l.ip + more}
	}
	to = to[:tunnelHeader+more+r.data]
	p, length := to[tunnelHeader:], r.length+more
	copy(p, first[:r.udp])
	copy(p[l.udp:], first[r.udp:r.data])
	if r.tunnelled() {
		if r.udp == ipv6Header {
			p[6] = protoDestination
			copy(p[r.udp:], options)
		} else { // For IPv4, pad the header with an empty list of IP options. Like the IPv6 destination options header, this padding moves the UDP header further back in the packet.
			p[0] += byte(more / 4)
			clear(p[r.udp:l.udp])
		}
		setLength(p[:l.udp], length, 0)
		binary.BigEndian.PutUint16(p[l.udp+4:], uint16(length-l.udp))
	}
	setLength(p[l.ip:l.tcp()], length-l.ip, 0)
	p[l.tcp()+13] = r.flags
	// The kernel completes the checksum from the sum of the pseudo header.
	binary.LittleEndian.PutUint16(p[l.tcp()+atTCPSum:], fold(pseudo(p[l.ip:], protoTCP, length-l.tcp())))
	virtio(to[:tunnelHeader]).setLarge(p, l, len(p), r.size)
	return to
}
