package paths

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Paths that do not take 1500 bytes are common, and so are firewalls that drop the ICMP messages about that,
// and fragments. So a large packet is sent in two halves, unless a check of full size has just been answered.
// The device's MTU, and with it that of containers, need not depend on the worst link of any node.
//
// A half is typeHalf, 0 or 1, two bytes that count packets, and the data.

// ErrTooLarge says that this host does not send a packet of that size to an endpoint.
var ErrTooLarge = errors.New("packet too large")

const (
	// safePacket passes any path, also with a relay's header: IPv6 needs 1280 bytes.
	safePacket = 1280 - 40 - 8 - RelayHeader
	halfHeader = 4
	// widthEvery is how often the width of a path is checked while large packets are sent.
	widthEvery = time.Second
	// widthMisses unanswered checks in a row make a path narrow.
	widthMisses = 3
)

// width is what is known of the size of packets that a path takes.
type width struct {
	takesAll bool
	misses   int
	probeAt  time.Time
	large    time.Time // when the last such packet was sent
	// waitingHalves are those without their twin, by the packet's number.
	waitingHalves *[32][]byte
}

func hasLarge(packets [][]byte) bool {
	return slices.ContainsFunc(packets, func(p []byte) bool { return len(p) > safePacket })
}

// fits reports whether a path takes large packets, and checks that if it is due.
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
	if w.probeAt = now.Add(widthEvery); w.misses < widthMisses {
		w.probeAt = now.Add(repeatAfter + 2*w.rtt) // unless it is answered
	}
	w.misses++
	t.sendCheck(check{path: w, key: w.peer.key, sent: now}, message{size: MaxPacket})
}

// wide records the answer to a check of full size.
func (w *width) wide(now time.Time) { w.takesAll, w.misses, w.probeAt = true, 0, now.Add(widthEvery) }

// refused records that this host knows better. Checks would pass in fragments.
func (w *width) refused(now time.Time) {
	w.takesAll, w.misses, w.probeAt = false, widthMisses, now.Add(time.Minute)
}

// narrow reports whether a path is known not to take large packets.
func (w *width) narrow() bool { return !w.takesAll && w.misses >= widthMisses }

// split returns the packets with the large ones in halves. They follow each other in memory, so that joining
// them for one system call moves nothing.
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

// join takes a half. With the second one, it returns the packet, in that half's buffer.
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
