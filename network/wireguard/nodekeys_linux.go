package wireguard

import (
	"sync"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// NodeKeys opens a node's Keyring when it is first needed, with the key of an existing
// device. A host that cannot encrypt networks has none, unless Keep was called.
type NodeKeys struct {
	open func() (*Keyring, error)

	mu   sync.Mutex
	kept *Keyring  // replaces that of open
	keep func(Key) // nil without kept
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

// Keep is for a node that needs its key to reach the managers at all. From now on, it has the saved one,
// or if that is zero the present or a new one. keep gets that private key, and every later one before
// Public reports it as used. It must not call k.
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

// ring returns the Keyring, nil if there is none, and why networks cannot be encrypted.
func (k *NodeKeys) ring() (*Keyring, error) {
	ring, err := k.open()
	if k.kept != nil {
		ring = k.kept
	}
	return ring, err
}

// Keys returns the node's private key, zero if it cannot encrypt networks, and its public keys.
func (k *NodeKeys) Keys() (used Key, own []Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, err := k.ring()
	if err != nil {
		return Key{}, nil
	}
	return ring.Keys()
}

// Public returns what others need to know: the keys, and why networks cannot be encrypted.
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

// Step performs the Keyring's next step, if there is a Keyring.
func (k *NodeKeys) Step(f Facts) (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ring, _ := k.ring() // the error is already logged
	if ring == nil {
		return false, nil
	}
	before, _ := ring.Keys()
	changed, err = ring.Step(f)
	if used, _ := ring.Keys(); used != before && k.keep != nil {
		k.keep(used)
	}
	return changed, err
}
