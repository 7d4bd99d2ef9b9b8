package wireguard

import (
	"sync"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// NodeKeys creates a node's Keyring on first use, starting with the key of an existing WireGuard device. A
// host that cannot encrypt networks has no Keyring, unless Keep was called.
type NodeKeys struct {
	open func() (*Keyring, error)

	mu sync.Mutex
	// kept is the key ring of a node whose WireGuard key is saved persistently. The Keep method sets it, and
	// it then overrides the key ring that is otherwise created on first use.
	kept *Keyring
	// keep saves the WireGuard private key that is in use. It is nil unless the node's key has been made persistent.
	keep func(Key)
}

// NewNodeKeys returns the keys for a device.
func NewNodeKeys(device *Device, log *zap.Logger) *NodeKeys {
	return &NodeKeys{open: sync.OnceValues(func() (*Keyring, error) {
		err := CheckSupport()
		var key Key
		if err == nil {
			key, err = device.Private()
		}
		var ring *Keyring
		if err == nil {
			ring, err = NewKeyring(Daily, key)
		}
		if err != nil {
			log.Warn("encrypted networks are not available on this node", zap.Error(err))
		}
		return ring, err
	})}
}

// Keep makes the node's WireGuard key persistent, for a node that cannot reach the managers without its key.
// From now on, the node uses the previously saved key in the parameter "saved". If that parameter is zero,
// the node uses its current key or a new key. The keep callback is called to save that private key, and also
// each later key before Public reports the key as in use. The callback must not call methods of NodeKeys.
func (k *NodeKeys) Keep(saved Key, keep func(private Key)) (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, _ := k.ring()
	if ring == nil || saved != (Key{}) {
		if ring, err = NewKeyring(Daily, saved); err != nil {
			return err
		}
	}
	k.kept, k.keep = ring, keep
	used, _ := ring.Keys()
	keep(used)
	return nil
}

// ring returns the Keyring, or nil if there is none. The error explains why networks cannot be encrypted on
// this node.
func (k *NodeKeys) ring() (*Keyring, error) {
	ring, err := k.open()
	if k.kept != nil {
		ring = k.kept
	}
	return ring, err
}

// Keys returns the node's private key and its public keys. The private key is zero if the node cannot encrypt
// networks.
func (k *NodeKeys) Keys() (used Key, own []Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, err := k.ring()
	if err != nil {
		return Key{}, nil
	}
	return ring.Keys()
}

// Public returns what other nodes need to know: this node's public keys and, if applicable, the reason why it
// cannot encrypt networks.
func (k *NodeKeys) Public() (w api.WireGuard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, err := k.ring()
	if ring != nil {
		w = ring.Public()
	}
	if err != nil {
		w.Error = err.Error()
	}
	return w
}

// Step performs the next step of the key rotation, if the node has a Keyring.
func (k *NodeKeys) Step(f Facts) (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, _ := k.ring() // The error has already been logged.
	if ring == nil {
		return false, nil
	}
	before := ring.inUse()
	changed, err = ring.Step(f)
	if used := ring.inUse(); used != before && k.keep != nil {
		k.keep(used)
	}
	return changed, err
}
