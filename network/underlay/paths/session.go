package paths

import (
	"crypto/hkdf"
	"crypto/sha256"
	"math/rand/v2"
	"net/netip"
	"time"

	"golang.org/x/crypto/curve25519"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// WireGuard waits 5 seconds before it retries a handshake, and 15 seconds before it gives up on a session
// that the peer has lost. Nodes would be declared down long before that. Connectivity checks detect these
// situations sooner, and the code in this file reacts to them.

// Action is an operation to perform on the WireGuard device.
type Action struct {
	Peer netip.Addr
	// Exactly one of these fields contains the peer's public key. It selects the operation: remove the peer,
	// add the peer, or start a handshake now.
	Remove, Add, Handshake Key
}

// session tracks the state of the WireGuard session with a peer.
type session struct {
	key     Key // the peer's public key that is configured on the device; zero if none
	secrets map[Key][]byte
	// own and theirs are the session numbers of this node and of the peer. A node changes its number when it
	// has lost the session or cannot establish one.
	own, theirs uint32
	changed     time.Time // when key or theirs last changed

	initiated  time.Time // when the pending handshake started; zero once a session exists
	tries      int
	unanswered time.Time // since when data has been sent without any WireGuard data in return; zero if data has been received
}

func newSession() session { return session{own: rand.Uint32() | 1} }

// secret returns the shared secret that authenticates connectivity checks between this node and a peer with
// the given public key. It returns nil if the key is invalid.
func (t *Table) secret(p *peer, public Key) []byte {
	secret, ok := p.secrets[public]
	if ok {
		return secret
	}
	if shared, err := curve25519.X25519(t.private[:], public[:]); err == nil {
		// hkdf.Key fails only for an invalid length.
		secret, _ = hkdf.Key(sha256.New, shared, nil, "shoal underlay checks", sha256.Size)
	}
	if p.secrets == nil {
		p.secrets = map[Key][]byte{}
	}
	p.secrets[public] = secret
	return secret
}

// useKey removes a peer from the WireGuard device and adds it again with the given key. If two nodes claim
// the same key, the key goes to the node that proves that it has the private key.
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

// confirmSession resets the WireGuard session if the reply to a check shows that the peer has restarted or
// changed its key. Removing the peer from the device also discards the timestamp of its last handshake. That
// is necessary because the peer's clock may now be earlier than that timestamp.
func (t *Table) confirmSession(now time.Time, c check, theirs uint32, hadPath bool) {
	p := c.path.peer
	if c.sent.Before(p.changed) {
		return
	}
	anew := c.key != p.key || p.theirs != 0 && p.theirs != theirs
	p.theirs = theirs
	if anew {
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

// handshakeTimeout returns how long to wait for a handshake before retrying. If both nodes start a handshake,
// the node with the lower address retries first.
func (t *Table) handshakeTimeout(p *peer) time.Duration {
	first := 2*repeatAfter + 2*p.current.rtt
	d := reconcile.Delay(first, 16*first, p.tries)
	if p.Addr.Less(t.self.Addr()) {
		return d * 3 / 2
	}
	return d
}

// retryHandshake repeats a handshake that got no response, and reports whether a handshake is in progress.
func (t *Table) retryHandshake(now time.Time, p *peer) (waiting bool) {
	if p.initiated.IsZero() || !p.current.works(now) {
		return false
	}
	if now.Sub(p.initiated) >= t.handshakeTimeout(p) {
		// The peer keeps rejecting the handshake, for example because this node's clock was set back. A new
		// session number makes the peer reset its state.
		if p.tries++; p.tries%3 == 0 {
			p.own = newSession().own
		}
		t.suspect(now, p.current)
		t.handshake(now, p)
	}
	return true
}

// These are the WireGuard message types that this package inspects.
const (
	typeInitiation = 1
	typeData       = 4
)

// sending tracks the state of the handshake by inspecting the packets that WireGuard sends.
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

// renewUnanswered starts a new handshake if the peer answers connectivity checks but not data packets. The
// peer may have expired a session that this node still considers recent, for example after this node was
// suspended and its clock stood still.
func (t *Table) renewUnanswered(now time.Time, p *peer) {
	switch w := p.current; {
	case p.unanswered.IsZero() || now.Sub(p.used) > activeFor/2 || !w.works(now):
		p.unanswered = now
	case now.Sub(p.unanswered) > time.Second+4*w.rtt && w.answered.After(p.unanswered) && w.open == 0:
		// Wait before trying again, because data may flow in only one direction. WireGuard sends a keepalive
		// in response within this time.
		p.unanswered = now.Add(activeFor)
		t.handshake(now, p)
	}
}

// crosses reports whether a packet is a handshake initiation that must be dropped in favor of this node's own
// pending handshake. If both nodes answered each other's initiation, each would reject the other's response.
func (t *Table) crosses(now time.Time, p *peer, packet []byte) bool {
	return packet[0] == typeInitiation && t.self.Addr().Less(p.Addr) && p.tries == 0 && p.current != nil &&
		now.Sub(p.initiated) < t.handshakeTimeout(p)
}
