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

	"shoal/cluster"
	"shoal/internal/atomicfile"
	"shoal/internal/notify"
)

// Identity is a node's state in node.json. If that file exists, the node is in a
// cluster. The certificate beside it proves the identity.
type Identity struct {
	// Format is the format of the directory: see format. 0 means the first: early releases
	// did not record it.
	Format        int `json:",omitempty"`
	NodeID        string
	ClusterID     string
	ListenAddr    string // host:port of the one TLS port
	AdvertiseAddr string // host:port at which other nodes reach it
	DataPathAddr  string // where tunnels to this node end
	DataPathPort  uint32
	On            interfaces // the interfaces that had these addresses last: see moved
	Underlay      Underlay   `json:",omitzero"`
	// Managers are the last known managers. A worker finds them with it after a
	// restart.
	Managers []swarm.Peer
	// Joining is set until a new manager has its raft log on disk: only then is a
	// missing log an error.
	Joining bool `json:",omitempty"`
	// Forced is set until the recovery of this manager, without the others, is
	// complete.
	Forced bool `json:",omitempty"`
	// Restored is set until all nodes have found this manager, which began a new epoch. If it
	// was restored from a backup, they do not know its address.
	Restored bool `json:",omitempty"`
	// Epoch is the highest that this node has heard of, and Claim that of its managers. See
	// FollowedEpoch.
	Epoch cluster.Epoch `json:",omitempty"`
	Claim []byte        `json:",omitempty"`
}

const identityFile = "node.json"

// dataFormat must be raised by a release whose data directory the previous release
// could not read, or would not preserve. A daemon refuses a directory with a higher
// format and leaves it unchanged. In format 1, the raft log was a bbolt file.
const dataFormat = 2

// underlayFormat is that of a node in a WireGuard network, which earlier releases would not bring up.
const underlayFormat = 3

// format returns the format of a node's data directory. That of a worker has no raft log, so
// earlier releases can use it.
func (id Identity) format(dir string) int {
	if id.Underlay.On() {
		return underlayFormat
	}
	if _, err := os.Lstat(cluster.RaftDir(dir)); err != nil && !id.Joining {
		return 1
	}
	return dataFormat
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
	if err == nil && id.Format > underlayFormat {
		return Identity{}, false, fmt.Errorf("%s has format %d, this release reads formats up to %d: run the release that wrote it, or a later one; nothing was changed: %w",
			dir, id.Format, underlayFormat, errdefs.ErrFailedPrecondition)
	}
	if err != nil || !id.complete() {
		return Identity{}, false, fmt.Errorf("%s is damaged: move %s away and initialize or join again, or restore a backup (shoal backup restore)", path, dir)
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

// Host returns the address at which other nodes reach this one, without the port.
func (id Identity) Host() string {
	host, _, err := net.SplitHostPort(id.AdvertiseAddr)
	if err != nil {
		return id.AdvertiseAddr
	}
	return host
}

// Record is the identity of a running node, with its file. The first Change writes
// the file; only then does a restart bring the node back.
type Record struct {
	dir      string
	learned  notify.Chan // receives when this node has heard of a new epoch
	followed atomic.Bool // this node has followed a leader since it started

	mu sync.Mutex
	id Identity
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

// Change changes the identity and saves it.
func (r *Record) Change(change func(*Identity)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.id)
	return r.id.save(r.dir)
}
