package paths

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/pion/stun/v3"
)

// A connectivity check is a STUN binding request, as in ICE (RFC 8445). The check and its reply are
// authenticated with a secret that is derived from the keys of the two nodes.

type transaction = [stun.TransactionIDSize]byte

// These are shoal's own STUN attributes, from the comprehension-optional range.
const (
	attrSession    stun.AttrType = 0xc5a0
	attrCandidates stun.AttrType = 0xc5a1
)

// maxCandidates is the maximum number of candidate addresses that a node advertises.
const maxCandidates = 12

// message is a connectivity check or the reply to one.
type message struct {
	id      transaction
	answer  bool
	from    netip.Addr     // in a check, the sender's address inside the WireGuard network
	seen    netip.AddrPort // in a reply, the address that the check came from
	session uint32
	// candidates are the addresses at which the sender may be directly reachable.
	candidates []netip.AddrPort
	size       int // the size to pad the encoded message to
}

// encode serializes and signs the message. It returns nil if the message cannot be encoded, which callers
// treat like a lost packet.
func (m message) encode(secret []byte) []byte {
	s := &stun.Message{Type: stun.BindingRequest, TransactionID: m.id}
	if m.answer {
		s.Type = stun.BindingSuccess
	}
	s.WriteHeader()
	if m.from.IsValid() {
		s.Add(stun.AttrUsername, []byte(m.from.String()))
	}
	if m.seen.IsValid() && (&stun.XORMappedAddress{IP: m.seen.Addr().AsSlice(), Port: int(m.seen.Port())}).AddTo(s) != nil {
		return nil
	}
	s.Add(attrSession, binary.BigEndian.AppendUint32(nil, m.session))
	if len(m.candidates) > 0 {
		var list []byte
		for _, c := range m.candidates {
			list, _ = c.AppendBinary(append(list, byte(c.Addr().BitLen()/8+2))) // AppendBinary never fails.
		}
		s.Add(attrCandidates, inverted(list))
	}
	const rest = 4 + 24 // size of the padding attribute's header plus the message integrity attribute
	if missing := m.size - len(s.Raw) - rest; missing > 0 {
		s.Add(stun.AttrPadding, make([]byte, missing))
	}
	if stun.MessageIntegrity(secret).AddTo(s) != nil {
		return nil
	}
	return s.Raw
}

// decode parses a message. The caller must not trust the message until the returned authentic function has
// verified it.
func decode(packet []byte) (m message, authentic func(secret []byte) bool, ok bool) {
	s := &stun.Message{Raw: packet}
	integrity := func(a stun.RawAttribute) bool { return a.Type == stun.AttrMessageIntegrity }
	if s.Decode() != nil || slices.IndexFunc(s.Attributes, integrity) != len(s.Attributes)-1 {
		return m, nil, false // Attributes after the first integrity attribute would not be authenticated.
	}
	m.id, m.answer = s.TransactionID, s.Type == stun.BindingSuccess
	session, _ := s.Get(attrSession)
	if len(session) != 4 || !m.answer && s.Type != stun.BindingRequest {
		return m, nil, false
	}
	m.session = binary.BigEndian.Uint32(session)
	name, _ := s.Get(stun.AttrUsername)
	_ = m.from.UnmarshalText(name) // If parsing fails, the zero address matches no peer.
	var seen stun.XORMappedAddress
	if seen.GetFrom(s) == nil {
		ip, _ := netip.AddrFromSlice(seen.IP)
		m.seen = netip.AddrPortFrom(ip.Unmap(), uint16(seen.Port))
	}
	list, _ := s.Get(attrCandidates)
	for list = inverted(list); len(list) > 0 && int(list[0]) < len(list) && len(m.candidates) < maxCandidates; list = list[1+int(list[0]):] {
		var c netip.AddrPort
		if c.UnmarshalBinary(list[1:1+int(list[0])]) == nil {
			m.candidates = append(m.candidates, netip.AddrPortFrom(c.Addr().Unmap().WithZone(""), c.Port()))
		}
	}
	return m, func(secret []byte) bool { return secret != nil && stun.MessageIntegrity(secret).Check(s) == nil }, true
}

// inverted returns b with all bits flipped. This hides addresses from NATs that rewrite anything that looks
// like their own address. Applying it again restores the original bytes.
func inverted(b []byte) []byte {
	out := make([]byte, len(b))
	for i := range b {
		out[i] = ^b[i]
	}
	return out
}
