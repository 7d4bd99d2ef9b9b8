package wireguard

import "encoding/binary"

// virtio is the header in front of each packet on the tun device (struct virtio_net_hdr_v1_hash_tunnel,
// little-endian). If the kernel does not support tunnel offloads, the header has only the first ten bytes,
// which are all zero.
type virtio []byte

const (
	plainHeader  = 10
	tunnelHeader = 24
)

const (
	needsSum   = 1 // VIRTIO_NET_HDR_F_NEEDS_CSUM: the innermost checksum is incomplete
	sumsTunnel = 8 // VIRTIO_NET_HDR_F_UDP_TUNNEL_CSUM: the tunnel's packets have UDP checksums

	gsoTCP      = 0x01          // VIRTIO_NET_HDR_GSO_TCPV4
	gsoOverIPv4 = gsoTCP | 0x20 // combined with VIRTIO_NET_HDR_GSO_UDP_TUNNEL_IPV4
	gsoOverIPv6 = gsoTCP | 0x40 // combined with VIRTIO_NET_HDR_GSO_UDP_TUNNEL_IPV6
)

func (h virtio) flags() byte    { return h[0] }
func (h virtio) gso() byte      { return h[1] }
func (h virtio) size() int      { return int(binary.LittleEndian.Uint16(h[4:])) }
func (h virtio) sumFrom() int   { return int(binary.LittleEndian.Uint16(h[6:])) }
func (h virtio) sumOffset() int { return int(binary.LittleEndian.Uint16(h[8:])) }
func (h virtio) udp() int       { return int(binary.LittleEndian.Uint16(h[20:])) }
func (h virtio) ip() int        { return int(binary.LittleEndian.Uint16(h[22:])) }

// setLarge fills in the virtio header for a large packet that stands for several TCP segments (segmentation
// offload). The parameter "data" is the offset of the payload, and "size" is the number of payload bytes in
// each segment.
func (h virtio) setLarge(p []byte, l layout, data, size int) {
	clear(h)
	if h[0], h[1] = needsSum, gsoOf(p, l); l.hasUDPSum(p) {
		h[0] |= sumsTunnel
	}
	binary.LittleEndian.PutUint16(h[2:], uint16(data))
	binary.LittleEndian.PutUint16(h[4:], uint16(size))
	binary.LittleEndian.PutUint16(h[6:], uint16(l.tcp()))
	binary.LittleEndian.PutUint16(h[8:], atTCPSum)
	binary.LittleEndian.PutUint16(h[20:], uint16(l.udp))
	binary.LittleEndian.PutUint16(h[22:], uint16(l.ip))
}

func gsoOf(p []byte, l layout) byte {
	switch {
	case !l.tunnelled():
		return gsoTCP
	case p[0]>>4 == 4:
		return gsoOverIPv4
	}
	return gsoOverIPv6
}

// atTCPSum is the offset of the checksum in TCP's header.
const atTCPSum = 16

// complete computes a packet's checksum if the kernel has left it incomplete. In that case, the checksum
// field contains the sum of the pseudo header.
func (h virtio) complete(p []byte) (ok bool) {
	if h.flags()&needsSum == 0 {
		return true
	}
	field := h.sumFrom() + h.sumOffset()
	if field+2 > len(p) {
		return false
	}
	setUDPSum(p[field:], sum(0, p[h.sumFrom():]))
	return true
}
