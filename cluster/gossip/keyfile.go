package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// KeyFile stores the gossip keys on disk. With the saved keys, nodes that all restart with new IP addresses
// can find each other before there is a leader to distribute the addresses. A manager encrypts the file in
// the same way as its own private key. On a worker the file is unencrypted, like the worker's own private
// key, because no operator unlocks a worker. An attacker who can read the worker's disk can impersonate the
// worker anyway, and the gossip keys grant less access than that.
type KeyFile struct {
	DataDir string    // the node's data directory; if it is "", the keys are not stored
	Key     *seal.Key // encrypts the file on a manager; nil on a worker
}

func (f KeyFile) path() string {
	return filepath.Join(cluster.TLSDir(f.DataDir), "gossip.keys")
}

var keyFilePlace = seal.Place{Kind: seal.KindGossipKeys}

// save writes the gossip keys to disk. The file is encrypted if the node has a data key.
func (f KeyFile) save(keys []Key) error {
	if f.DataDir == "" {
		return nil
	}
	raw, err := json.Marshal(keys)
	if err != nil {
		return err
	}
	if f.Key != nil {
		raw = f.Key.Seal(keyFilePlace, raw)
	}
	if err := atomicfile.Write(f.path(), raw, 0o600); err != nil {
		return fmt.Errorf("save the gossip keys: %w", err)
	}
	return nil
}

// Load returns the saved gossip keys. It returns no keys if the file does not exist.
func (f KeyFile) Load() ([]Key, error) {
	if f.DataDir == "" {
		return nil, nil
	}
	raw, err := os.ReadFile(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && f.Key != nil {
		raw, err = f.Key.Open(keyFilePlace, raw)
	}
	var keys []Key
	if err == nil {
		err = json.Unmarshal(raw, &keys)
	}
	for _, k := range keys {
		if err == nil && len(k) != KeySize {
			err = errdefs.ErrDataLoss
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the saved gossip keys: %w", err)
	}
	return keys, nil
}

// Forget removes the gossip key file. This is needed when a node switches between storing the keys encrypted
// and unencrypted.
func (f KeyFile) Forget() error {
	if err := os.Remove(f.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the saved gossip keys: %w", err)
	}
	return nil
}
