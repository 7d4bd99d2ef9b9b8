package wireguard

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Key is a WireGuard private or public key.
type Key = wgtypes.Key

// Address returns the IP address inside the WireGuard tunnel that belongs to a public key. The address is
// link-local, so it is valid only on the WireGuard device, and packets that arrive on another interface
// cannot reach it. Each key has its own address, so WireGuard's source address check keeps passing while a
// node rotates its keys.
func Address(public Key) netip.Addr {
	sum := sha256.Sum256(public[:])
	a := [16]byte{0xfe, 0x80}
	copy(a[8:], sum[:8])
	return netip.AddrFrom16(a)
}

// Rotation defines the timing of a node's WireGuard key rotation.
type Rotation struct {
	// Period is how long a key is used.
	Period time.Duration
	// Settle is how long a node waits for other nodes to learn its next key, after the managers have received
	// the key.
	Settle time.Duration
	// Patience is the maximum time to wait for nodes that are DOWN, which would not learn the next key, and
	// for other nodes to finish their own rotations.
	Patience time.Duration
	// Linger is how long the previous key stays valid, because other nodes may still be using it. WireGuard
	// itself drops a session after three minutes without a new handshake.
	Linger time.Duration
}

// Daily is the key rotation schedule that nodes use. These keys only identify nodes. WireGuard itself
// replaces the session keys every two minutes.
var Daily = Rotation{Period: 24 * time.Hour, Settle: 10 * time.Second, Patience: time.Hour, Linger: 4 * time.Minute}

// Facts is the cluster state that determines the next step of a key rotation.
type Facts struct {
	Now time.Time
	// Known holds this node's keys as the managers have distributed them to all nodes. Since is when the
	// managers learned the key that is in use.
	Known api.WireGuard
	Since time.Time
	// Older is a cutoff time. If the node's current WireGuard key dates from before this time, the key must
	// be rotated.
	Older time.Time
	// AllUp reports whether no other node is DOWN.
	AllUp bool
	// Wait is true if another node must rotate its key before this node does. If two nodes rotated at the
	// same time, each would contact the other with the key that the other has just given up.
	Wait bool
}

// Keyring holds a node's WireGuard private keys. The keys exist only in memory and in the device. A host that
// reboots gets a new key, which other nodes learn when they are told that the host is back. Only a node in a
// WireGuard network between nodes saves its current key; see NodeKeys.Keep.
//
// Its methods are safe for concurrent use.
type Keyring struct {
	rotation Rotation

	mu    sync.Mutex
	used  Key
	next  Key       // the key to use next; zero if there is none
	last  Key       // the previous key; zero if there is none
	since time.Time // when the current rotation step began

	// derived caches the public keys of derivedFrom, because they are requested every second and are expensive to compute.
	derived     api.WireGuard
	derivedFrom [3]Key
}

// NewKeyring returns a Keyring that starts with used, the key that the device already has. If used is zero,
// it generates a new key.
func NewKeyring(r Rotation, used Key) (*Keyring, error) {
	if used == (Key{}) {
		var err error
		if used, err = wgtypes.GeneratePrivateKey(); err != nil {
			return nil, fmt.Errorf("generate a WireGuard key: %w", err)
		}
	}
	return &Keyring{rotation: r, used: used}, nil
}

// Keys returns the private key that is in use, and this node's public keys that other nodes may know,
// starting with the key that is in use.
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

// inUse returns the private key that is in use. Unlike Keys, it derives no public key.
func (r *Keyring) inUse() Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used
}

// Public returns the public keys that other nodes should know.
func (r *Keyring) Public() api.WireGuard {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.public()
}

func (r *Keyring) public() api.WireGuard {
	if keys := [3]Key{r.used, r.next, r.last}; keys != r.derivedFrom {
		r.derivedFrom = keys
		r.derived = api.WireGuard{Key: named(r.used), Next: named(r.next), Last: named(r.last)}
	}
	return r.derived
}

func named(private Key) string {
	if private == (Key{}) {
		return ""
	}
	return private.PublicKey().String()
}

// Step performs the next step of a key rotation if it is due, and reports whether anything changed. The steps
// are: generate and publish the next key, switch to it once all other nodes have had time to learn it, and
// discard the previous key once other nodes no longer use it.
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
			return false, fmt.Errorf("generate a WireGuard key: %w", err)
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
