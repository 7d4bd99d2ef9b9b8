package paths

import (
	"errors"
	"net/netip"
	"time"

	"shoal/internal/api"
)

// A packet is WireGuard's own, whose second byte is zero; a STUN message, whose second byte is one; or one
// of these, by its first byte:
const (
	typeForward   = 0xf1 // three zeros, the address of the receiver, and a packet: to a relay
	typeForwarded = 0xf2 // the same with the address of the sender: from a relay
	typeHalf      = 0xf3 // see width.go
)

const (
	// RelayHeader is what a relayed packet has in front of it.
	RelayHeader = 8
	// MaxPacket is the largest packet: what a path of 1500 bytes takes over IPv6.
	MaxPacket = 1500 - 40 - 8
	// minPacket is less than any.
	minPacket = 16
)

// wrap returns a packet for a relay to pass on, in the same memory if there is room.
func wrap(packet []byte, to netip.Addr) []byte {
	n := len(packet)
	packet = append(packet, make([]byte, RelayHeader)...)
	copy(packet[RelayHeader:], packet[:n])
	setHeader(packet, typeForward, to)
	return packet
}

func setHeader(packet []byte, kind byte, node netip.Addr) {
	a := node.As4()
	copy(packet, []byte{kind, 0, 0, 0, a[0], a[1], a[2], a[3]})
}

// route is how a batch of packets leaves. It is used without the table's lock.
type route struct {
	hop   *path // nil: there is none
	to    Endpoint
	split bool
	id    uint16 // of the first packet, if they are split
}

// routeBy returns the route of packets whose first hop is a peer.
func (t *Table) routeBy(now time.Time, p *peer, packets [][]byte) route {
	t.use(now, p)
	w := p.hop()
	if w == nil {
		return route{}
	}
	r := route{hop: w, to: w.to, id: t.halves}
	if w.kind == api.PathDirect && hasLarge(packets) {
		t.halves += uint16(len(packets))
		r.split = !t.fits(now, w)
	}
	return r
}

func (t *Table) transmit(now time.Time, r route, packets [][]byte) {
	if r.hop == nil {
		return
	}
	if !r.split {
		if err := t.net.Send(packets, r.to); !errors.Is(err, ErrTooLarge) || !hasLarge(packets) {
			return // other errors are losses, which checks notice
		}
		t.mu.Lock()
		r.hop.refused(now)
		t.mu.Unlock()
	}
	_ = t.net.Send(split(packets, r.id), r.to)
}

// Send sends packets of WireGuard to a peer, or drops them while there is no path. It may change them.
func (t *Table) Send(now time.Time, to netip.Addr, packets [][]byte) {
	t.mu.Lock()
	p := t.peers[to]
	if p == nil || len(packets) == 0 {
		t.mu.Unlock()
		return
	}
	t.sending(now, p, packets[0])
	relayed := p.current != nil && p.current.kind == api.PathRelay
	if relayed {
		t.use(now, p)
		p = p.current.via
	} else if p.Relay && p.current.works(now) {
		t.home = p // the path that has traffic anyway
	}
	r := t.routeBy(now, p, packets)
	t.mu.Unlock()
	if relayed {
		for i := range packets {
			packets[i] = wrap(packets[i], to)
		}
	}
	t.transmit(now, r, packets)
}

// Receive takes packets that have come in, each in a buffer of at least MaxPacket bytes. It leaves WireGuard's
// at the start of their buffers, and sets the size of all others to zero. It calls relayed, which must not call
// the Table, for those of WireGuard's handshakes that have come through a relay.
func (t *Table) Receive(now time.Time, buffers [][]byte, sizes []int, from func(i int) Endpoint, relayed func(i int, sender netip.Addr)) {
	type batch struct {
		to      *peer
		packets [][]byte
		route
	}
	var forward []batch
	t.mu.Lock()
	for i, size := range sizes {
		if sizes[i] = 0; size < minPacket || size > MaxPacket {
			continue
		}
		packet, to := t.receive(now, buffers[i][:size], from(i), func(sender netip.Addr) { relayed(i, sender) })
		switch last := len(forward) - 1; {
		case to == nil:
			sizes[i] = len(packet)
		case last >= 0 && forward[last].to == to:
			forward[last].packets = append(forward[last].packets, packet)
		default:
			forward = append(forward, batch{to: to, packets: [][]byte{packet}})
		}
	}
	for i, b := range forward {
		forward[i].route = t.routeBy(now, b.to, b.packets)
	}
	t.mu.Unlock()
	for _, b := range forward {
		t.transmit(now, b.route, b.packets)
	}
}

// receive returns a packet for WireGuard, or one to pass on to a peer, or nothing. Only WireGuard's packets
// and checks are taken from unknown senders: they authenticate themselves.
func (t *Table) receive(now time.Time, packet []byte, from Endpoint, relayedHandshake func(sender netip.Addr)) (out []byte, to *peer) {
	w := t.senders[addrOf(from)]
	if packet[0] == typeHalf {
		if w == nil {
			return nil, nil
		}
		if packet = w.join(packet); len(packet) < minPacket {
			return nil, nil
		}
	}
	var relayed *path
	if kind := packet[0]; kind == typeForward || kind == typeForwarded {
		other := t.peers[netip.AddrFrom4([4]byte(packet[4:RelayHeader]))]
		if w == nil || other == nil || other == w.peer {
			return nil, nil
		}
		if w.received(now); kind == typeForward {
			setHeader(packet, typeForwarded, w.peer.Addr)
			return packet, other
		}
		packet = packet[:copy(packet, packet[RelayHeader:])]
		relayed = other.through(now, w.peer)
		w = relayed
	}
	if packet[1] != 0 {
		t.receiveMessage(now, packet, from, relayed)
		return nil, nil
	}
	if w != nil {
		if packet[0] == typeData {
			w.peer.unanswered = time.Time{}
		}
		if w.received(now); t.crosses(now, w.peer, packet) {
			return nil, nil
		}
	}
	if relayed != nil && packet[0] != typeData {
		relayedHandshake(relayed.peer.Addr)
	}
	return packet, nil
}
