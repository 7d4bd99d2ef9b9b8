package paths

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pion/stun/v3"

	"shoal/internal/api"
)

// answerTime is how long an answer to a check is accepted.
const answerTime = 5 * time.Second

// check is one that was sent.
type check struct {
	path   *path
	key    Key
	sent   time.Time
	number uint64 // zero for one of full size, which says nothing of loss
}

// ask sends a check on a path, once for each key that the peer may use. On a detour, it names this node's
// addresses: the peer then sends checks to them, which open its NAT for ours.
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

// sendMessage sends a check or an answer. These are never split.
func (t *Table) sendMessage(w *path, packet []byte) {
	if w.kind == api.PathRelay {
		if packet, w = wrap(packet, w.peer.Addr), w.via.hop(); w == nil {
			return
		}
	}
	if t.net.Send([][]byte{packet}, w.to) != nil && w.kind == api.PathDirect {
		w.to = t.net.Endpoint(w.addr) // its source address may be gone
	}
}

// candidates returns where this node may be reached directly.
func (t *Table) candidates() []netip.AddrPort {
	seen := t.seen()
	all := slices.Concat(seen[:min(len(seen), maxCandidates/3)], t.local)
	return all[:min(len(all), maxCandidates)]
}

// seen returns the addresses at which peers see this node, other than its own: first those of relays, which
// are kept open.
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

// receiveMessage takes a check or an answer that came from an endpoint, or else through a relay.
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
			w.to = from // with the address that it was sent to as the source
		}
	}
	if w != nil && w.peer == p {
		t.askedOn(now, w, m, p.Keys[i])
	}
}

// askedOn answers a check. Anybody may have recorded it and sent it again, so what it says only leads to checks
// of this node's own.
func (t *Table) askedOn(now time.Time, w *path, m message, key Key) {
	p := w.peer
	// Before the answer: the peer begins a handshake when it has that, and this node needs a path by then.
	news := key != p.key || m.session != p.theirs
	elsewhere := w != p.current && (!p.current.works(now) || w.kind != api.PathRelay)
	unsure := (elsewhere || !w.works(now)) && now.Sub(w.asked) >= repeatAfter/2 && (w.open > 0 || now.Sub(w.answered) >= repeatAfter)
	if unsure || news && now.Sub(w.asked) >= repeatAfter/10 {
		t.ask(now, w, key)
	}
	if p.current != nil && p.current != w && p.current.open == 0 && now.Sub(p.current.answered) > 2*repeatAfter {
		t.suspect(now, p.current) // the peer does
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

// punch sends checks to the addresses that a peer has named.
func (t *Table) punch(now time.Time, p *peer, candidates []netip.AddrPort, key Key) {
	for _, a := range candidates {
		if w := t.direct(now, p, a); w != nil && now.Sub(w.asked) >= repeatAfter {
			t.ask(now, w, key)
		}
	}
}

// answered takes the answer to a check: its path works both ways, and the peer has the key.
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
		if w.to, w.named, t.senders[w.addr] = from, now, w; w == p.current || !had || p.current.kind != api.PathDirect {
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
	if !had && p.hop() != nil && p.Relay { // others may be waiting for a relay
		for other := range t.active {
			if !other.lost.IsZero() {
				other.hurry(now)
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
