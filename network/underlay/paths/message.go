package paths

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/pion/stun/v3"
)

// A check is a STUN binding request, as in ICE (RFC 8445). It and its answer are authenticated with a secret
// that the keys of the two nodes determine.

type transaction = [stun.TransactionIDSize]byte

// Our own attributes, from the range that others may ignore.
const (
	attrSession    stun.AttrType = 0xc5a0
	attrCandidates stun.AttrType = 0xc5a1
)

// maxCandidates bounds the addresses that a node names.
const maxCandidates = 12

// message is a check or its answer.
type message struct {
	id      transaction
	answer  bool
	from    netip.Addr     // of a check
	seen    netip.AddrPort // of an answer: where the check came from
	session uint32
	// candidates are where the sender may be reached directly.
	candidates []netip.AddrPort
	size       int // to pad it to
}

// encode returns nil for a message that cannot be encoded, which is lost like any packet.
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
			list, _ = c.AppendBinary(append(list, byte(c.Addr().BitLen()/8+2))) // it never fails
		}
		s.Add(attrCandidates, inverted(list))
	}
	const rest = 4 + 24 // the padding's header, and the integrity
	if missing := m.size - len(s.Raw) - rest; missing > 0 {
		s.Add(stun.AttrPadding, make([]byte, missing))
	}
	if stun.MessageIntegrity(secret).AddTo(s) != nil {
		return nil
	}
	return s.Raw
}

// decode parses a message. It must not be believed until authentic has agreed.
func decode(packet []byte) (m message, authentic func(secret []byte) bool, ok bool) {
	s := &stun.Message{Raw: packet}
	integrity := func(a stun.RawAttribute) bool { return a.Type == stun.AttrMessageIntegrity }
	if s.Decode() != nil || slices.IndexFunc(s.Attributes, integrity) != len(s.Attributes)-1 {
		return m, nil, false // attributes after the first integrity would not be covered by it
	}
	m.id, m.answer = s.TransactionID, s.Type == stun.BindingSuccess
	session, _ := s.Get(attrSession)
	if len(session) != 4 || !m.answer && s.Type != stun.BindingRequest {
		return m, nil, false
	}
	m.session = binary.BigEndian.Uint32(session)
	name, _ := s.Get(stun.AttrUsername)
	_ = m.from.UnmarshalText(name) // then it is no peer's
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

// inverted hides addresses from NATs that rewrite what looks like theirs, and reveals them again.
func inverted(b []byte) []byte {
	out := make([]byte, len(b))
	for i := range b {
		out[i] = ^b[i]
	}
	return out
}
