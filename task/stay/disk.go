package stay

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"shoal/cluster/seal"
	"shoal/internal/api"
	"shoal/internal/atomicfile"
)

// record is what a node keeps.
type record struct {
	State        *api.NodeState
	Certificates map[string]Certificate `json:",omitempty"` // by name
}

// Disk says where a node keeps its state.
type Disk struct {
	Path  string // of the sealed state
	Owner seal.Owner
	// Key is a manager's data key, which autolock protects. A worker has none, and gets one in KeyPath.
	Key     *seal.Key
	KeyPath string
	// Marker is a file that a reboot removes. It exists if the managers have sent a state since then.
	Marker string
}

var place = seal.Place{Kind: seal.KindNodeState}

// key returns the key that seals the state.
func (d Disk) key() (*seal.Key, error) {
	if d.Key != nil {
		return d.Key, nil
	}
	f, err := seal.Load(d.KeyPath, d.Owner)
	if err != nil { // its advice is for managers
		return nil, errdefs.ErrDataLoss.WithMessage("its key " + d.KeyPath + " is missing or unreadable")
	}
	return f.Open(nil)
}

// read returns nil if nothing was kept.
func (d Disk) read() (*record, error) {
	raw, err := os.ReadFile(d.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	key, err := d.key()
	if err != nil {
		return nil, err
	}
	if raw, err = key.Open(place, raw); err != nil {
		return nil, err
	}
	var r record
	if err := json.Unmarshal(raw, &r); err != nil {
		return nil, err
	}
	if r.State == nil || r.State.Node == nil {
		return nil, errdefs.ErrDataLoss.WithMessage("it has no state")
	}
	return &r, nil
}

// write replaces the state by an encoded record.
func (d Disk) write(plain []byte) error {
	key, err := d.key()
	if err != nil { // it is missing or damaged, and sealed nothing but what is replaced now
		key = seal.NewKey(d.Owner)
		if _, err := seal.Create(d.KeyPath, key, seal.Lock{}); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Dir(d.Path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(d.Path, key.Seal(place, plain), 0o600)
}

// remove removes the state, and the key without which copies of it are useless.
func (d Disk) remove() error {
	for _, path := range []string{d.Path, d.KeyPath, d.Marker} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// mark notes that the kernel has a state from the managers.
func (d Disk) mark() error {
	if d.marked() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(d.Marker), 0o700); err != nil {
		return err
	}
	return os.WriteFile(d.Marker, nil, 0o600)
}

func (d Disk) marked() bool {
	_, err := os.Stat(d.Marker)
	return err == nil
}
