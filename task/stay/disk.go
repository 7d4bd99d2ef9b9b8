package stay

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// record is the data that a node saves to disk to serve its tasks after a reboot without managers.
type record struct {
	Last *api.NodeState `json:",omitempty"`
	// State is the state in a file that has no Last. It is only read.
	State        *api.NodeState      `json:",omitempty"`
	Certificates api.TLSCertificates `json:",omitempty"`
}

// Disk describes where a node saves its state on disk.
type Disk struct {
	Path  string // path of the encrypted state file
	Owner seal.Owner
	// Key is a manager's data key, which autolock protects. A worker has no data key, so a key is created for
	// it in the file KeyPath.
	Key     *seal.Key
	KeyPath string
	// Marker is the path of a file that is removed by a reboot. The file exists if the managers have sent a
	// state since the last boot.
	Marker string
}

var place = seal.Place{Kind: seal.KindNodeState}

// key returns the key that encrypts the saved state.
func (d Disk) key() (*seal.Key, error) {
	if d.Key != nil {
		return d.Key, nil
	}
	f, err := seal.Load(d.KeyPath, d.Owner)
	if err != nil { // The original error is replaced, because its advice applies only to managers.
		return nil, errdefs.ErrDataLoss.WithMessage("its key " + d.KeyPath + " is missing or unreadable")
	}
	return f.Open(nil)
}

// read returns the saved record, or nil if no state was saved.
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
	r.Last = cmp.Or(r.Last, r.State)
	if r.Last == nil || r.Last.Node == nil {
		return nil, errdefs.ErrDataLoss.WithMessage("it has no state")
	}
	return &r, nil
}

// write encrypts a record and replaces the state file with it.
func (d Disk) write(r *record) error {
	plain, err := json.Marshal(r)
	if err != nil {
		return err
	}
	key, err := d.key()
	// The key is missing or damaged. A new key is safe, because the old key only encrypted the state that is
	// being replaced.
	if err != nil {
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

// remove removes the state file and its key. Without the key, copies of the state file cannot be decrypted.
func (d Disk) remove() error {
	for _, path := range []string{d.Path, d.KeyPath, d.Marker} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// mark creates the marker file, which records that a state from the managers has been applied since the host booted.
func (d Disk) mark() error { return touch(d.Marker) }

func (d Disk) marked() bool { return exists(d.Marker) }

// markResumed records that the saved state has been applied since the host booted.
func (d Disk) markResumed() error { return touch(d.resumedMarker()) }

func (d Disk) hasResumed() bool { return exists(d.resumedMarker()) }

func (d Disk) resumedMarker() string { return d.Marker + ".resumed" }

func touch(path string) error {
	if exists(path) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
