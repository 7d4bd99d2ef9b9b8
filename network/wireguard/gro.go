package wireguard

import (
	"bytes"
	"encoding/binary"
)

// mergedPacket is consecutive packets of one connection that the kernel gets as one.
type mergedPacket struct {
	layout
	first, last int    // packets; coalescer.next links them
	count       int    // number of packets
	connection  []byte // addresses and ports; nil unless it is TCP
	data        int    // offset of the data in each packet
	size        int    // data bytes of each packet but the last
	length      int    // of the merged packet
	seq         uint32 // next sequence number
	flags       byte   // of the last packet
	closed      bool   // no more packets can follow
}

// coalescer merges packets, and reuses its memory.
type coalescer struct {
	runs []mergedPacket
	next []int
}

const (
	// most bounds the packets in one: a call takes 1024 buffers.
	most = 128
	// largest is the maximum of a header's 16-bit length field.
	largest = 1<<16 - 1
)

// plan returns how to merge packets for the kernel. The packets of a connection stay in
// order.
func (m *coalescer) plan(packets [][]byte) []mergedPacket {
	m.runs, m.next = m.runs[:0], m.next[:0]
	for i, p := range packets {
		m.next = append(m.next, 0)
		r := mergedPacket{first: i, last: i, count: 1, length: len(p), closed: true}
		if l, data, ok := parse(p); ok {
			tcp := l.tcp()
			r.layout, r.connection = l, p[tcp-8:tcp+4] // addresses and ports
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

// mergeable reports whether a packet can be merged. Merging loses the IPv4 ID, which only
// fragments need, so the packet must not allow fragmentation.
func (l layout) mergeable(p []byte, data int) bool {
	return data < len(p) && p[l.tcp()+13]&^flagPSH == flagACK &&
		binary.BigEndian.Uint16(p[l.ip+6:]) == dontFragment && l.intact(p)
}

// latest returns the last merged packet of a connection, which a new packet must not
// overtake.
func (m *coalescer) latest(connection []byte) *mergedPacket {
	for i := len(m.runs) - 1; i >= 0; i-- {
		if r := &m.runs[i]; bytes.Equal(r.connection, connection) {
			return r
		}
	}
	return nil
}

// takes reports whether a packet continues the merged one, under the headers of its first.
func (r *mergedPacket) takes(first, p []byte, next mergedPacket) bool {
	ip, tcp := r.ip, r.tcp()
	return !r.closed && r.count < most && next.layout == r.layout && next.data == r.data && next.size <= r.size &&
		r.length+next.size+len(options) <= largest &&
		binary.BigEndian.Uint32(p[tcp+4:]) == r.seq &&
		(!r.tunnelled() || sameIP(first, p) &&
			same(first, p, r.udp, r.udp+4) && // skips UDP's length and checksum
			same(first, p, r.udp+8, ip)) &&
		sameIP(first[ip:], p[ip:]) &&
		same(first, p, tcp, tcp+4) && // the sequence number
		same(first, p, tcp+8, tcp+13) && // the flags, which mergeable has checked
		same(first, p, tcp+14, tcp+atTCPSum) && // TCP's checksum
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

// options are IPv6 options for the receiver without a meaning (RFC 4727's type for
// experiments; padding may not be so long). They move the UDP header back: the kernel
// assumes an Ethernet header, which a tun device does not have, and refuses a tunnelled
// packet whose UDP header would then begin too early.
const options = "\x11\x01\x1e\x0c" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// mostHeaders is the maximum length of what header writes.
const mostHeaders = tunnelHeader + ipv6Header + len(options) + tunnelHeaders + ipv4Header + 60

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
		} else { // an empty list of options does the same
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
