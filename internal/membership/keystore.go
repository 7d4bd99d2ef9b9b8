package membership

import (
	"fmt"
	"sync"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// KeyStore holds a manager's data encryption key and the file in which the key is stored.
type KeyStore struct {
	key *seal.Key

	mu   sync.Mutex
	file *seal.File
}

// newKeyStore creates the data key of a new manager. If the cluster uses autolock, the key is encrypted from
// the start and is never written to disk in plain text.
func newKeyStore(dataDir string, id Identity, l api.Lock) (*KeyStore, error) {
	lock, err := sealLock(l)
	if err != nil {
		return nil, err
	}
	key := seal.NewKey(id.owner())
	file, err := seal.Create(cluster.KeyFile(dataDir), key, lock)
	if err != nil {
		return nil, err
	}
	return &KeyStore{key: key, file: file}, nil
}

// DataKey returns the key that encrypts the node's key material. It returns nil on a worker.
func (v *KeyStore) DataKey() *seal.Key {
	if v == nil {
		return nil
	}
	return v.key
}

func (id Identity) owner() seal.Owner { return seal.Owner{ClusterID: id.ClusterID, NodeID: id.NodeID} }

func sealLock(l api.Lock) (seal.Lock, error) {
	lock := seal.Lock{Epoch: l.Epoch}
	if l.Key.IsZero() {
		return lock, nil
	}
	key, err := seal.ParseUnlockKey(l.Key.Reveal())
	if err != nil {
		return lock, fmt.Errorf("read the cluster's unlock key: %w", err)
	}
	lock.Key = &key
	return lock, nil
}

// applyLock applies the cluster's autolock setting to the data key on disk. It ignores older settings, which a
// starting manager replays from its raft log.
func (v *KeyStore) applyLock(l api.Lock) (changed bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if l.Epoch <= v.file.Epoch() {
		return false, nil
	}
	lock, err := sealLock(l)
	if err != nil {
		return false, err
	}
	return true, v.file.Rewrap(v.key, lock)
}

// epoch returns the epoch (version) of the autolock setting that protects the data key on disk.
func (v *KeyStore) epoch() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.file.Epoch()
}
