package gossip

import (
	"encoding/binary"
	"net/netip"
)

// The types of memberlist's messages that this package accepts. They are part of
// its wire protocol; TestGrammarFitsMemberlist checks them.
const (
	msgIndirectPing = 1
	msgAck          = 2
	msgDead         = 5
	msgPushPull     = 6
	msgCompound     = 7
	msgNack         = 11
	msgCRC          = 12
	msgError        = 13
	msgPing         = 0
)

// wellFormed reports whether a packet follows memberlist's grammar, as far as shoal
// uses it: an optional checksum, then one message or a flat list of them.
// Compression and user messages are off, and memberlist never sends a compound
// inside a compound; unpacking those from a compromised member could cost without
// limit.
func wellFormed(packet []byte) bool {
	_, ok := split(packet)
	return ok
}

// split returns the first message of a well-formed packet. The others are news that
// memberlist adds where there is room.
func split(packet []byte) (first []byte, ok bool) {
	if len(packet) > 5 && packet[0] == msgCRC {
		packet = packet[5:]
	}
	if len(packet) == 0 {
		return nil, false
	}
	if packet[0] != msgCompound {
		return packet, simple(packet)
	}
	if len(packet) < 2 {
		return nil, false
	}
	n := int(packet[1])
	lengths, rest := packet[2:], []byte(nil)
	if len(lengths) < 2*n {
		return nil, false
	}
	lengths, rest = lengths[:2*n], lengths[2*n:]
	for ; len(lengths) > 0; lengths = lengths[2:] {
		size := int(binary.BigEndian.Uint16(lengths))
		if size > len(rest) || !simple(rest[:size]) {
			return nil, false
		}
		if first == nil {
			first = rest[:size]
		}
		rest = rest[size:]
	}
	return first, len(rest) == 0
}

// missedPing returns the node that a message of memberlist asks the receiver to ping,
// because the sender's own ping got no answer; "" for other messages.
func missedPing(msg []byte) string {
	if len(msg) == 0 || msg[0] != msgIndirectPing {
		return ""
	}
	ping, ok := decodeNumbered(msg)
	if !ok {
		return ""
	}
	return ping.Node
}

// simple reports whether a message is of a type that contains no other messages.
func simple(msg []byte) bool {
	return len(msg) > 0 && (msg[0] <= msgDead || msg[0] == msgNack)
}

// call is the body of a ping and of its answer: the number of the ping, and the
// address where the sender can be reached. With that address nodes that moved are
// found.
type call struct {
	nonce uint64
	addr  netip.AddrPort
}

func (c call) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, c.nonce)
	b = binary.BigEndian.AppendUint16(b, c.addr.Port())
	return append(b, c.addr.Addr().AsSlice()...)
}

func decodeCall(b []byte) (call, bool) {
	if len(b) != 10+4 && len(b) != 10+16 {
		return call{}, false
	}
	ip, _ := netip.AddrFromSlice(b[10:])
	c := call{binary.BigEndian.Uint64(b), netip.AddrPortFrom(ip.Unmap(), binary.BigEndian.Uint16(b[8:]))}
	return c, usable(c.addr)
}

// usable reports whether an address can be that of a node.
func usable(a netip.AddrPort) bool {
	return a.Port() != 0 && a.Addr().IsValid() && !a.Addr().IsUnspecified() && !a.Addr().IsMulticast()
}
