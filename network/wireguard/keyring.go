package wireguard

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/internal/api"
)

// Key is a private or a public key.
type Key = wgtypes.Key

// Address returns a node's address inside the tunnel under a public key. It is link-local,
// thus valid on the device only: packets that come in by another interface cannot be
// addressed to it. As each key has its own address, WireGuard's check of senders passes
// while a node rotates its keys.
func Address(public Key) netip.Addr {
	sum := sha256.Sum256(public[:])
	a := [16]byte{0xfe, 0x80}
	copy(a[8:], sum[:8])
	return netip.AddrFrom16(a)
}

// Rotation defines when a node changes its key.
type Rotation struct {
	// Period is how long a key is used.
	Period time.Duration
	// Settle is how long other nodes have to learn the next key, once the managers know it.
	Settle time.Duration
	// Patience bounds the wait for nodes that are DOWN, which would not know the next key,
	// and for other nodes' rotations.
	Patience time.Duration
	// Linger is how long others may still send under the last key. WireGuard itself drops a
	// session after three minutes without a renewal.
	Linger time.Duration
}

// Daily is the rotation that nodes use. WireGuard itself renews session keys every two
// minutes: these keys only identify nodes.
var Daily = Rotation{Period: 24 * time.Hour, Settle: 10 * time.Second, Patience: time.Hour, Linger: 4 * time.Minute}

// Facts are the conditions of a rotation.
type Facts struct {
	Now time.Time
	// Known is what the managers have sent to all nodes about this one, and Since when they
	// learned the key in use.
	Known api.WireGuard
	Since time.Time
	// Older requests a new key if the present one is from before.
	Older time.Time
	// AllUp reports whether no other node is DOWN.
	AllUp bool
	// Wait reports whether another node must rotate before this one. If two rotated at
	// once, each would contact the other under the key that it just gave up.
	Wait bool
}

// Keyring holds a node's private keys. They are in memory and in the device: a host that
// restarts gets a new one, and other nodes learn it with the news that it is back. Only a node
// in a WireGuard network between nodes saves the key in use: see NodeKeys.Keep.
//
// Its methods are safe for concurrent use.
type Keyring struct {
	rotation Rotation

	mu    sync.Mutex
	used  Key
	next  Key       // unless zero, to be used next
	last  Key       // unless zero, used before
	since time.Time // when the current step began
}

// NewKeyring starts with the key that the device has already, or with a new one if used is
// zero.
func NewKeyring(r Rotation, used Key) (*Keyring, error) {
	if used == (Key{}) {
		var err error
		if used, err = wgtypes.GeneratePrivateKey(); err != nil {
			return nil, fmt.Errorf("make a key: %w", err)
		}
	}
	return &Keyring{rotation: r, used: used}, nil
}

// Keys returns the private key in use, and the public keys that others may know this node
// by, the used one first.
func (r *Keyring) Keys() (used Key, own []Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	own = []Key{r.used.PublicKey()}
	for _, k := range []Key{r.next, r.last} {
		if k != (Key{}) {
			own = append(own, k.PublicKey())
		}
	}
	return r.used, own
}

// Public returns the keys that others should know.
func (r *Keyring) Public() api.WireGuard {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.public()
}

func (r *Keyring) public() api.WireGuard {
	return api.WireGuard{Key: named(r.used), Next: named(r.next), Last: named(r.last)}
}

func named(private Key) string {
	if private == (Key{}) {
		return ""
	}
	return private.PublicKey().String()
}

// Step performs the next step of a rotation if it is due: create and publish the next key,
// use it once all others had time to learn it, and forget the last one when others no
// longer send under it. It reports whether anything changed.
func (r *Keyring) Step(f Facts) (changed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	told := f.Known == r.public()
	switch {
	case r.last != Key{}:
		if f.Now.Sub(r.since) < r.rotation.Linger {
			return false, nil
		}
		r.last = Key{}
		return true, nil
	case r.next == Key{}:
		if !told || f.Since.IsZero() || f.Now.Sub(f.Since) < r.rotation.Period && !f.Since.Before(f.Older) {
			return false, nil
		}
		next, err := wgtypes.GeneratePrivateKey()
		if err != nil {
			return false, fmt.Errorf("make a key: %w", err)
		}
		r.next, r.since = next, time.Time{}
		return true, nil
	case !told:
		r.since = time.Time{}
		return false, nil
	case r.since.IsZero():
		r.since = f.Now
		return false, nil
	}
	waited := f.Now.Sub(r.since)
	if waited < r.rotation.Settle || (f.Wait || !f.AllUp) && waited < r.rotation.Patience {
		return false, nil
	}
	r.used, r.last, r.next, r.since = r.next, r.used, Key{}, f.Now
	return true, nil
}
