package nodenet

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// Dir is the subdirectory of the data directory that holds the node's WireGuard key file and peers file. The
// files are not encrypted, because a locked manager needs them. If one file is lost, it can be recreated with
// the help of the other.
const Dir = "underlay"

const (
	keyFile   = "key"
	peersFile = "peers.json"
)

// Saved is the content of the file in which a node saves its WireGuard network settings and peers (peersFile).
type Saved struct {
	View
	Contacts []Contact `json:",omitempty"`
}

// Create writes the WireGuard key file and the peers file of a new node.
func Create(dataDir string, private wgtypes.Key, s Saved) error {
	sorted(s.Peers)
	return errors.Join(saveKey(dataDir, private), savePeers(dataDir, s))
}

func saveKey(dataDir string, private wgtypes.Key) error {
	return write(dataDir, keyFile, []byte(private.String()))
}

func savePeers(dataDir string, s Saved) error {
	raw, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return write(dataDir, peersFile, raw)
}

func write(dataDir, name string, data []byte) error {
	dir := filepath.Join(dataDir, Dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, name), append(data, '\n'), 0o600)
}

// loadKey reads the node's WireGuard private key. It returns the zero key if the key file does not exist.
func loadKey(dataDir string) (key wgtypes.Key, err error) {
	err = read(dataDir, keyFile, func(raw []byte) (err error) {
		key, err = wgtypes.ParseKey(strings.TrimSpace(string(raw)))
		return err
	})
	return key, err
}

// loadPeers reads the saved WireGuard peers. It returns the zero value if the peers file does not exist.
func loadPeers(dataDir string) (s Saved, err error) {
	if err := read(dataDir, peersFile, func(raw []byte) error { return json.Unmarshal(raw, &s) }); err != nil {
		return Saved{}, err
	}
	return s, nil
}

func read(dataDir, name string, parse func([]byte) error) error {
	path := filepath.Join(dataDir, Dir, name)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := parse(raw); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	return nil
}
