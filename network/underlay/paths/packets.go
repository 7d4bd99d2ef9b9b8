package paths

import (
	"errors"
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Each packet is either a WireGuard packet, whose second byte is zero, a STUN message, whose second byte is
// one, or one of the following types, identified by its first byte.
const (
	typeForward   = 0xf1 // sent to a relay; followed by three zero bytes, the receiver's address and the inner packet
	typeForwarded = 0xf2 // sent by a relay; followed by three zero bytes, the sender's address and the inner packet
	typeHalf      = 0xf3 // one half of a split packet; see width.go
)

const (
	// RelayHeader is the size, in bytes, of the header in front of a relayed packet.
	RelayHeader = 8
	// MaxPacket is the largest packet size: the UDP payload that fits a path with an MTU of 1500 bytes over IPv6.
	MaxPacket = 1500 - 40 - 8
	// minPacket is smaller than any valid packet, so shorter packets are dropped.
	minPacket = 16
)

// wrap adds the header that tells a relay to forward a packet. It reuses the packet's buffer if there is room.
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

// route describes how a batch of packets is sent. It can be used without holding the table's lock.
type route struct {
	hop   *path // nil if no path is available
	to    Endpoint
	split bool
	id    uint16 // the ID of the first packet, if the packets are split
}

// routeBy returns the route for packets whose first hop is the peer p.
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
			return // Other errors count as packet loss, which the connectivity checks detect.
		}
		t.mu.Lock()
		r.hop.refused(now)
		t.mu.Unlock()
	}
	_ = t.net.Send(split(packets, r.id), r.to)
}

// Send sends WireGuard packets to a peer, or drops them if no path is available. It may modify the packets.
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
		// Choose this relay as the single relay that a node on a metered link stays connected to (its home
		// relay), because the path to this relay already carries traffic.
		t.home = p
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

// Receive processes incoming packets, each in a buffer of at least MaxPacket bytes. It leaves packets for
// WireGuard at the start of their buffers and sets the size of all other packets to zero. It calls relayed
// for each WireGuard handshake packet that arrived through a relay. relayed must not call methods of the
// Table.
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

// receive processes one incoming packet. The result is a packet to pass to WireGuard, or a packet to relay
// together with the peer that it is for, or nothing. From unknown senders, receive accepts only WireGuard
// packets and connectivity checks, because these two kinds carry their own authentication.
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
