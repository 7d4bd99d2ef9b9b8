package paths

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pion/stun/v3"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// answerTime is how long a reply to a connectivity check is accepted after the check was sent.
const answerTime = 5 * time.Second

// check is a connectivity check that has been sent on a path.
type check struct {
	path   *path
	key    Key
	sent   time.Time
	number uint64 // the check's sequence number; zero for a full-size MTU check, which does not count toward packet loss
}

// ask sends a connectivity check on a path, once for each key that the peer may be using. On an indirect
// path, the check lists this node's candidate addresses. The peer then sends checks to those addresses, which
// opens its NAT for this node's checks.
func (t *Table) ask(now time.Time, w *path, keys ...Key) {
	m := message{}
	if w.kind != api.PathDirect {
		m.candidates = t.candidates()
	}
	number := w.asking(now)
	for _, k := range keys {
		t.sendCheck(check{path: w, key: k, sent: now, number: number}, m)
	}
}

func (t *Table) sendCheck(c check, m message) {
	p := c.path.peer
	m.id, m.from, m.session = stun.NewTransactionID(), t.self.Addr(), p.own
	if secret := t.secret(p, c.key); secret != nil {
		t.checks[m.id] = c
		t.sendMessage(c.path, m.encode(secret))
	}
}

// sendMessage sends a connectivity check or a reply to one. These packets are never split.
func (t *Table) sendMessage(w *path, packet []byte) {
	if w.kind == api.PathRelay {
		if packet, w = wrap(packet, w.peer.Addr), w.via.hop(); w == nil {
			return
		}
	}
	if t.net.Send([][]byte{packet}, w.to) != nil && w.kind == api.PathDirect {
		w.to = t.net.Endpoint(w.addr) // Reset the endpoint, because its cached source address may no longer exist.
	}
}

// candidates returns the addresses at which peers may be able to reach this node directly.
func (t *Table) candidates() []netip.AddrPort {
	seen := t.seen()
	all := slices.Concat(seen[:min(len(seen), maxCandidates/3)], t.local)
	return all[:min(len(all), maxCandidates)]
}

// seen returns this node's external addresses as peers observe them, excluding its local addresses. Addresses
// observed by relays come first, because their NAT mappings are kept open.
func (t *Table) seen() (out []netip.AddrPort) {
	add := func(p *peer) {
		if p.seen.IsValid() && len(out) < maxCandidates && !slices.Contains(out, p.seen) && !slices.Contains(t.local, p.seen) {
			out = append(out, p.seen)
		}
	}
	for _, p := range t.relays {
		add(p)
	}
	for p := range t.active {
		add(p)
	}
	return out
}

// receiveMessage handles a connectivity check or reply that arrived directly from an endpoint or, if relayed
// is set, through a relay.
func (t *Table) receiveMessage(now time.Time, packet []byte, from Endpoint, relayed *path) {
	m, authentic, ok := decode(packet)
	if !ok {
		return
	}
	if m.answer {
		c, ok := t.checks[m.id]
		if ok && !c.path.gone && (c.path == relayed || relayed == nil && c.path.addr == addrOf(from)) && authentic(t.secret(c.path.peer, c.key)) {
			delete(t.checks, m.id)
			t.answered(now, c, m, from)
		}
		return
	}
	p := t.peers[m.from]
	if p == nil {
		return
	}
	i := slices.IndexFunc(p.Keys, func(k Key) bool { return authentic(t.secret(p, k)) })
	if i < 0 {
		return
	}
	w := relayed
	switch {
	case w != nil:
	case t.self.Contains(from.DstIP()):
		w = t.senders[addrOf(from)]
	default:
		if w = t.direct(now, p, addrOf(from)); w != nil {
			// Remember the endpoint on which the connectivity check arrived, so that the source address of
			// replies is the local address that the peer sent the check to.
			w.to = from
		}
	}
	if w != nil && w.peer == p {
		t.answerCheck(now, w, m, p.Keys[i])
	}
}

// answerCheck replies to a connectivity check. An attacker could have recorded and replayed the check, so its
// content only triggers this node's own checks and changes nothing directly.
func (t *Table) answerCheck(now time.Time, w *path, m message, key Key) {
	p := w.peer
	// Send this node's own check before the reply. The peer starts a WireGuard handshake when it gets the
	// reply, and this node needs a verified path by then.
	news := key != p.key || m.session != p.theirs
	elsewhere := w != p.current && (!p.current.works(now) || w.kind != api.PathRelay)
	unsure := (elsewhere || !w.works(now)) && now.Sub(w.asked) >= repeatAfter/2 && (w.open > 0 || now.Sub(w.answered) >= repeatAfter)
	if unsure || news && now.Sub(w.asked) >= repeatAfter/10 {
		t.ask(now, w, key)
	}
	if p.current != nil && p.current != w && p.current.open == 0 && now.Sub(p.current.answered) > 2*repeatAfter {
		t.suspect(now, p.current) // The peer is checking another path, so it probably suspects the current path.
	}
	answer := message{id: m.id, answer: true, session: p.own}
	if w.kind == api.PathDirect {
		answer.seen = w.addr
	} else {
		answer.candidates = t.candidates()
	}
	t.sendMessage(w, answer.encode(t.secret(p, key)))
	t.punch(now, p, m.candidates, key)
}

// punch sends connectivity checks to a peer's candidate addresses, which also opens this node's NAT for the
// peer (hole punching).
func (t *Table) punch(now time.Time, p *peer, candidates []netip.AddrPort, key Key) {
	for _, a := range candidates {
		if w := t.direct(now, p, a); w != nil && now.Sub(w.asked) >= repeatAfter {
			t.ask(now, w, key)
		}
	}
}

// answered handles the reply to a connectivity check. The reply proves that the path works in both directions
// and that the peer has the key.
func (t *Table) answered(now time.Time, c check, m message, from Endpoint) {
	w, p := c.path, c.path.peer
	if c.number == 0 {
		w.wide(now)
		return
	}
	had := p.current.works(now)
	w.answer(now, c.number, now.Sub(c.sent))
	w.waiting = time.Time{}
	if w.kind == api.PathDirect {
		moved := p.seen.IsValid() && p.seen.Addr() != m.seen.Addr() && w == p.current
		w.to, w.named, t.senders[w.addr] = from, now, w
		if w == p.current || !had || p.current.kind != api.PathDirect {
			p.seen = m.seen
		}
		if moved && p.Relay {
			t.recheck(now)
		}
	}
	t.choose(now, p)
	t.confirmSession(now, c, m.session, had)
	if t.home == nil && p.Relay && p.hop() != nil {
		t.home = p
	}
	if !had && p.hop() != nil && p.Relay { // Other peers may be waiting for a relay to become available.
		for other := range t.active {
			if !other.lost.IsZero() {
				other.restart(now)
			}
		}
	}
	if !p.current.works(now) || p.current.kind != api.PathDirect {
		t.punch(now, p, m.candidates, c.key)
	}
	if !had || !p.noUDP.IsZero() {
		t.net.Wake()
	}
}
