package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Identity is the node state that is stored in node.json. If that file exists, the node is in a cluster. The
// node's certificate in the same data directory proves the identity.
type Identity struct {
	// Format is the format version of the data directory. See the format method. 0 means version 1, because
	// early releases did not record the version.
	Format        int `json:",omitempty"`
	NodeID        string
	ClusterID     string
	ListenAddr    string // ListenAddr is the host:port of the node's single TLS port.
	AdvertiseAddr string // AdvertiseAddr is the host:port at which other nodes reach this node.
	DataPathAddr  string // DataPathAddr is the IP address at which tunnels to this node end.
	DataPathPort  uint32
	On            interfaces // On names the network interfaces that last had these addresses. See the moved method.
	Underlay      Underlay   `json:",omitzero"`
	// Managers are the last known managers. A worker uses this list to find the managers after a restart.
	Managers []swarm.Peer
	// FormerManagers are the IDs of the nodes that were dropped from Managers. The node ignores their announcements,
	// because an old snapshot of such a manager may still lead alone.
	FormerManagers []string `json:",omitempty"`
	// Joining is set until a new manager has its raft log on disk. A missing raft log is an error only after
	// Joining has been cleared.
	Joining bool `json:",omitempty"`
	// Forced is set while this manager is recovering the cluster without the other managers, and is cleared
	// when the recovery is complete.
	Forced bool `json:",omitempty"`
	// Restored is set from the time this manager begins a new cluster epoch until all nodes have found it. If
	// the manager was restored from a backup, the nodes do not know its address.
	Restored bool `json:",omitempty"`
	// Epoch is the highest cluster epoch that this node knows, and Claim is the signed claim from the
	// managers of that epoch. See FollowedEpoch.
	Epoch cluster.Epoch `json:",omitempty"`
	Claim []byte        `json:",omitempty"`
}

const identityFile = "node.json"

// dataFormat is the format version of the data directory. A release must increase it if the previous release
// could not read the new data directory, or would lose data in it. A daemon refuses to use a directory with a
// higher version and leaves it unchanged. In format 1, the raft log was a bbolt file.
const dataFormat = 2

// underlayFormat is the data directory format version of a node in a WireGuard network. Earlier releases
// would not bring up that network.
const underlayFormat = 3

// versionedFormat is the data directory format version of a manager whose cluster state has any api.DataVersion.
const versionedFormat = 4

// convertedFormat is the data directory format version of a manager whose cluster state has api.CurrentVersion. It is the
// highest format. See Manager.KeepDataFormat.
const convertedFormat = 5

// format returns the format version of a node's data directory. A worker's directory has no raft log, so
// earlier releases can still use it.
func (id Identity) format(dir string) int {
	_, err := os.Lstat(cluster.RaftDir(dir))
	isManager := err == nil || id.Joining
	switch {
	case isManager && id.Format >= versionedFormat:
		return id.Format // The higher formats describe the cluster state, which is never converted back.
	case id.Underlay.On():
		return underlayFormat
	case isManager:
		return dataFormat
	}
	return 1
}

// loadIdentity reads node.json; ok is false if the node is in no cluster.
func loadIdentity(dir string) (id Identity, ok bool, err error) {
	path := filepath.Join(dir, identityFile)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	err = json.Unmarshal(raw, &id)
	if err == nil && id.Format > convertedFormat {
		return Identity{}, false, fmt.Errorf(
			"%s has format %d, this release reads formats up to %d: run the release that wrote it, or a later one; nothing was changed: %w",
			dir,
			id.Format,
			convertedFormat,
			errdefs.ErrFailedPrecondition,
		)
	}
	if err != nil || !id.complete() {
		return Identity{}, false, fmt.Errorf("%s is damaged: move the directory %s away and initialize or join again, or restore "+
			"a backup (shoal backup restore): %w", path, dir, errdefs.ErrDataLoss)
	}
	return id, true, nil
}

// complete reports whether a node can run with this identity.
func (id Identity) complete() bool {
	_, listen := netip.ParseAddrPort(id.ListenAddr)
	_, advertise := netip.ParseAddrPort(id.AdvertiseAddr)
	_, path := netip.ParseAddr(id.DataPathAddr)
	return id.NodeID != "" && id.ClusterID != "" && id.DataPathPort != 0 && errors.Join(listen, advertise, path) == nil
}

// save writes node.json atomically.
func (id Identity) save(dir string) error {
	id.Format = id.format(dir)
	raw, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, identityFile), append(raw, '\n'), 0o600)
}

// Host returns the IP address at which other nodes reach this node, without the port.
func (id Identity) Host() string {
	host, _, err := net.SplitHostPort(id.AdvertiseAddr)
	if err != nil {
		return id.AdvertiseAddr
	}
	return host
}

// Record holds the identity of a running node and saves it in node.json. The file is first written by the
// first call of Change. Only after that does the node rejoin its cluster when the daemon restarts.
type Record struct {
	dir      string
	learned  notify.Chan // learned is notified when this node learns of a new cluster epoch.
	followed atomic.Bool // followed is true if this node has followed a leader since it started.

	mu      sync.Mutex
	id      Identity
	unsaved bool // unsaved is true if the last attempt to save id has failed.
}

// NewRecord returns a record with the given identity, without writing it.
func NewRecord(dir string, id Identity) *Record {
	return &Record{dir: dir, id: id, learned: notify.NewChan()}
}

// Get returns the current identity. Its IDs and addresses never change while the
// node runs.
func (r *Record) Get() Identity {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.id
}

// Change changes the identity and saves it. If it cannot be saved, Get still returns the changed identity.
func (r *Record) Change(change func(*Identity)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.id)
	err := r.id.save(r.dir)
	r.unsaved = err != nil
	return err
}

// HasUnsavedChange reports whether the last call of Change could not save the identity, for example because the
// disk was full.
func (r *Record) HasUnsavedChange() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unsaved
}
