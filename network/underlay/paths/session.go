package paths

import (
	"crypto/hkdf"
	"crypto/sha256"
	"math/rand/v2"
	"net/netip"
	"time"

	"golang.org/x/crypto/curve25519"
)

// WireGuard waits 5 s before it repeats a handshake, and 15 s before it gives up a session that the peer has
// lost. Nodes would be declared down long before. Checks know sooner, and this file acts on that.

// Action is something to do to the WireGuard device.
type Action struct {
	Peer netip.Addr
	// One of these is its public key: to remove the peer, to add it, or to begin a handshake now.
	Remove, Add, Handshake Key
}

// session is what is known of WireGuard's session with a peer.
type session struct {
	key     Key // that the device has for it; zero if none
	secrets map[Key][]byte
	// own and theirs are numbers that change when a node has lost the session, or cannot get one.
	own, theirs uint32
	changed     time.Time // when key or theirs did

	initiated  time.Time // when a handshake began; zero once there is a session
	tries      int
	unanswered time.Time // since when data is sent, and nothing of WireGuard's comes back; zero if something has
}

func newSession() session { return session{own: rand.Uint32() | 1} }

// secret returns what authenticates checks between this node and a peer with a key; nil if the key is invalid.
func (t *Table) secret(p *peer, public Key) []byte {
	secret, ok := p.secrets[public]
	if ok {
		return secret
	}
	if shared, err := curve25519.X25519(t.private[:], public[:]); err == nil {
		secret, _ = hkdf.Key(sha256.New, shared, nil, "shoal underlay checks", sha256.Size) // the length is valid
	}
	if p.secrets == nil {
		p.secrets = map[Key][]byte{}
	}
	p.secrets[public] = secret
	return secret
}

// useKey gives the device a peer anew. A key that two nodes claim belongs to the one that proves to have it.
func (t *Table) useKey(now time.Time, p *peer, key Key, proven bool) {
	t.dropKey(p)
	if other := t.holders[key]; other != nil {
		if !proven {
			return
		}
		t.dropKey(other)
	}
	p.key, p.changed, p.initiated, t.holders[key] = key, now, time.Time{}, p
	t.actions = append(t.actions, Action{Peer: p.Addr, Add: key})
}

func (t *Table) dropKey(p *peer) {
	if p.key != (Key{}) {
		t.actions = append(t.actions, Action{Peer: p.Addr, Remove: p.key})
		delete(t.holders, p.key)
		p.key = Key{}
	}
}

// confirmSession follows a peer that has restarted or changed its key, as the answer to a check shows.
// Forgetting the peer also forgets the time of its last handshake: its clock may be behind that now.
func (t *Table) confirmSession(now time.Time, c check, theirs uint32, hadPath bool) {
	p := c.path.peer
	if c.sent.Before(p.changed) {
		return
	}
	anew := c.key != p.key || p.theirs != 0 && p.theirs != theirs
	if p.theirs = theirs; anew {
		t.useKey(now, p, c.key, true)
	}
	if anew || !hadPath && !p.initiated.IsZero() {
		t.handshake(now, p)
	}
}

func (t *Table) handshake(now time.Time, p *peer) {
	p.initiated = now
	t.actions = append(t.actions, Action{Peer: p.Addr, Handshake: p.key})
	t.net.Wake()
}

// handshakeTimeout returns how long a handshake may take. If both nodes begin one, the lower address goes first.
func (t *Table) handshakeTimeout(p *peer) time.Duration {
	d := (2*repeatAfter + 2*p.current.rtt) << min(p.tries, 4)
	if p.Addr.Less(t.self.Addr()) {
		return d * 3 / 2
	}
	return d
}

// retryHandshake repeats a handshake that got no answer, and reports whether one is under way.
func (t *Table) retryHandshake(now time.Time, p *peer) (waiting bool) {
	if p.initiated.IsZero() || !p.current.works(now) {
		return false
	}
	if now.Sub(p.initiated) >= t.handshakeTimeout(p) {
		if p.tries++; p.tries%3 == 0 { // the peer refuses it, as when this node's clock was set back
			p.own = newSession().own
		}
		t.suspect(now, p.current)
		t.handshake(now, p)
	}
	return true
}

// Types of WireGuard's messages.
const (
	typeInitiation = 1
	typeData       = 4
)

// sending follows the handshake by the packets that WireGuard sends.
func (t *Table) sending(now time.Time, p *peer, packet []byte) {
	switch packet[0] {
	case typeInitiation:
		p.initiated = now
		t.net.Wake()
	case typeData:
		p.initiated, p.tries = time.Time{}, 0
		t.renewUnanswered(now, p)
	}
}

// renewUnanswered begins a handshake if checks are answered and data is not. The peer may have dropped a session
// that this node takes for young, as after a suspend, when its clock stood still.
func (t *Table) renewUnanswered(now time.Time, p *peer) {
	switch w := p.current; {
	case p.unanswered.IsZero() || now.Sub(p.used) > activeFor/2 || !w.works(now):
		p.unanswered = now
	case now.Sub(p.unanswered) > time.Second+4*w.rtt && w.answered.After(p.unanswered) && w.open == 0:
		p.unanswered = now.Add(activeFor) // data may go one way only; WireGuard answers it by then
		t.handshake(now, p)
	}
}

// crosses reports whether a packet begins a handshake that must give way to this node's own. If both nodes
// answered, each would refuse the other's answer.
func (t *Table) crosses(now time.Time, p *peer, packet []byte) bool {
	return packet[0] == typeInitiation && t.self.Addr().Less(p.Addr) && p.tries == 0 && p.current != nil &&
		now.Sub(p.initiated) < t.handshakeTimeout(p)
}
