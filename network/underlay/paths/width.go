package paths

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Paths with an MTU below 1500 bytes are common, and so are firewalls that drop fragments and the ICMP
// messages that report the MTU. A large packet is therefore split into two halves, unless a full-size check
// on the path was answered recently. This way the MTU of the device, and therefore of containers, does not
// depend on the worst link of any node.
//
// A half consists of the byte typeHalf, a byte that is 0 or 1, a two-byte packet ID, and the data.

// ErrTooLarge means that this host refuses to send a packet of that size to an endpoint.
var ErrTooLarge = errors.New("packet too large")

const (
	// safePacket is the largest packet size that fits any path, even with a relay header. It is based on the
	// minimum IPv6 MTU of 1280 bytes.
	safePacket = 1280 - 40 - 8 - RelayHeader
	halfHeader = 4
	// widthEvery is how often a path's MTU is checked while large packets are being sent.
	widthEvery = time.Second
	// widthMisses is the number of consecutive unanswered full-size checks after which a path is considered
	// unable to carry large packets.
	widthMisses = 3
)

// width tracks whether a path can carry full-size packets.
type width struct {
	takesAll bool
	misses   int
	probeAt  time.Time
	large    time.Time // when the last large packet was sent
	// waitingHalves holds the received halves whose other half has not arrived yet, indexed by packet ID.
	waitingHalves *[32][]byte
}

func hasLarge(packets [][]byte) bool {
	return slices.ContainsFunc(packets, func(p []byte) bool { return len(p) > safePacket })
}

// fits reports whether a path can carry large packets. It also sends a full-size check if one is due.
func (t *Table) fits(now time.Time, w *path) bool {
	w.large = now
	t.probe(now, w)
	return w.takesAll
}

func (t *Table) probe(now time.Time, w *path) {
	if now.Before(w.probeAt) {
		return
	}
	w.takesAll = w.takesAll && w.misses < widthMisses
	w.probeAt = now.Add(widthEvery)
	if w.misses < widthMisses {
		w.probeAt = now.Add(repeatAfter + 2*w.rtt) // Retry soon, unless the check is answered first.
	}
	w.misses++
	t.sendCheck(check{path: w, key: w.peer.key, sent: now}, message{size: MaxPacket})
}

// wide records that a full-size MTU probe was answered, which shows that the network path can carry large packets.
func (w *width) wide(now time.Time) { w.takesAll, w.misses, w.probeAt = true, 0, now.Add(widthEvery) }

// refused records that this host refused to send a large packet on the path. It also pauses the full-size
// checks, which would succeed misleadingly because they would be fragmented.
func (w *width) refused(now time.Time) {
	w.takesAll, w.misses, w.probeAt = false, widthMisses, now.Add(time.Minute)
}

// narrow reports whether a path is known to be unable to carry large packets.
func (w *width) narrow() bool { return !w.takesAll && w.misses >= widthMisses }

// split returns the packets with each large packet split into two halves. The results are contiguous in
// memory, so that batching them into one system call requires no copying.
func split(packets [][]byte, id uint16) [][]byte {
	size := 0
	for _, p := range packets {
		size += len(p) + 2*halfHeader
	}
	memory, out := make([]byte, 0, size), make([][]byte, 0, 2*len(packets))
	add := func(header, data []byte) {
		start := len(memory)
		memory = append(append(memory, header...), data...)
		out = append(out, memory[start:])
	}
	for _, p := range packets {
		if len(p) <= safePacket {
			add(nil, p)
			continue
		}
		middle := (len(p) + 1) / 2
		add([]byte{typeHalf, 0, byte(id >> 8), byte(id)}, p[:middle])
		add([]byte{typeHalf, 1, byte(id >> 8), byte(id)}, p[middle:])
		id++
	}
	return out
}

// join stores one half of a split packet. When the second half arrives, it returns the reassembled packet in
// that half's buffer.
func (w *width) join(half []byte) []byte {
	if w.waitingHalves == nil {
		w.waitingHalves = new([32][]byte)
	}
	id := binary.BigEndian.Uint16(half[2:])
	slot := &w.waitingHalves[int(id)%len(w.waitingHalves)]
	twin := *slot
	size := len(twin) + len(half) - 2*halfHeader
	if len(twin) == 0 || binary.BigEndian.Uint16(twin[2:]) != id || twin[1] == half[1] || size > MaxPacket {
		*slot = append(twin[:0], half...)
		return nil
	}
	*slot = twin[:0]
	whole, own, other := half[:size], half[halfHeader:], twin[halfHeader:]
	if half[1] == 0 {
		copy(whole[copy(whole, own):], other)
	} else {
		copy(whole[len(other):], own)
		copy(whole, other)
	}
	return whole
}
