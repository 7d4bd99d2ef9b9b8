package gossip

import (
	"encoding/binary"
	"net/netip"
)

// These are the memberlist message types that this package accepts. The values are part of memberlist's wire
// protocol, and TestGrammarFitsMemberlist verifies them.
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

// split reports whether a packet matches the subset of memberlist's wire format that shoal uses: an
// optional checksum, followed by one message or a flat list of messages. Compression and user messages are
// disabled, and memberlist never nests compound messages. Such packets are rejected because unpacking them
// could use unlimited resources if a compromised node sent them.
//
// It also returns the first message. Any further messages are gossip updates that
// memberlist appends when the packet has room.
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

// missedPing returns the target node ID of a memberlist indirect ping request, which a node sends when its
// own ping got no answer. It returns "" for other messages.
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

// pingBody is the body of a ping and of its answer. It holds the ping's nonce and the address at which the sender
// can be reached. The address is used to find nodes whose IP address has changed.
type pingBody struct {
	nonce uint64
	addr  netip.AddrPort
}

func (c pingBody) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, c.nonce)
	b = binary.BigEndian.AppendUint16(b, c.addr.Port())
	return append(b, c.addr.Addr().AsSlice()...)
}

func decodePingBody(b []byte) (pingBody, bool) {
	if len(b) != 10+4 && len(b) != 10+16 {
		return pingBody{}, false
	}
	ip, _ := netip.AddrFromSlice(b[10:])
	c := pingBody{binary.BigEndian.Uint64(b), netip.AddrPortFrom(ip.Unmap(), binary.BigEndian.Uint16(b[8:]))}
	return c, usable(c.addr)
}

// usable reports whether an IP address and port are valid as the address of a node.
func usable(a netip.AddrPort) bool {
	return a.Port() != 0 && a.Addr().IsValid() && !a.Addr().IsUnspecified() && !a.Addr().IsMulticast()
}
