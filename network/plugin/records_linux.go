package plugin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/network/netkit"
)

// Network is a network as the engine created it. The engine describes it only once, so it
// is stored.
type Network struct {
	ID string // in the cluster
	// Pools are where the engine expects its addresses.
	Pools    []netip.Prefix `json:",omitempty"`
	MTU      int            `json:",omitempty"` // 0 for what fits between nodes
	Internal bool           `json:",omitempty"`
	// Encrypted reports whether a smaller MTU fits.
	Encrypted bool `json:",omitempty"`
}

// Endpoint is a container's attachment to a network.
type Endpoint struct {
	NetworkID string // on the engine
	Addr      netip.Prefix
	IPv6      netip.Addr `json:",omitzero"` // ends in Addr
	MAC       string
	IfName    string `json:",omitempty"` // in the container, if the user chose it
	Sandbox   string `json:",omitempty"` // the container's namespace, once it joined
	// Ports are those of this node that a standalone container publishes.
	Ports []api.Port `json:",omitempty"`
}

// content is the file's content, by the engine's IDs.
type content struct {
	Networks  map[string]Network
	Endpoints map[string]Endpoint
	Subnets   map[string][]netip.Prefix // of networks by the cluster's ID, as the managers last sent them
}

// records survive a restart of the daemon. They are a cache of the engine's calls: without
// them containers keep running, and the addresses that they use are found in the engine's
// next calls and in the kernel.
type records struct {
	path string
	log  *zap.Logger

	load func() // reads the file, once
	mu   sync.Mutex
	content
}

func newRecords(path string, log *zap.Logger) *records {
	r := &records{path: path, log: log}
	r.Networks, r.Endpoints = map[string]Network{}, map[string]Endpoint{}
	r.load = sync.OnceFunc(r.read)
	return r
}

func (r *records) read() {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, err := os.ReadFile(r.path)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	var c content
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err != nil {
		// Without the driver, no container on this host could start or stop, and the
		// records can be rebuilt.
		r.log.Error("the network driver's file is damaged; continuing without it", zap.String("file", r.path), zap.Error(err))
		return
	}
	for id, n := range c.Networks {
		r.Networks[id] = n
	}
	r.Subnets = c.Subnets
	for id, e := range c.Endpoints {
		// A container that was running when the host went down left no interface; its
		// record would otherwise stay forever.
		if e.Sandbox != "" && !linkExists(netkit.HostIface(id)) {
			continue
		}
		r.Endpoints[id] = e
	}
}

func (r *records) network(id string) (Network, bool) {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	n, ok := r.Networks[id]
	return n, ok
}

func (r *records) endpoint(id string) (Endpoint, bool) {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.Endpoints[id]
	return e, ok
}

// endpoints returns a copy of all endpoints.
func (r *records) endpoints() map[string]Endpoint {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[string]Endpoint, len(r.Endpoints))
	for id, e := range r.Endpoints {
		out[id] = e
	}
	return out
}

// subnets returns the subnets of all networks; callers must not change them.
func (r *records) subnets() map[string][]netip.Prefix {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Subnets
}

// takes reports whether the engine accepts an address for a network, given by the cluster's
// ID: it must be in pool, or in a pool that the network was created with.
func (r *records) takes(networkID string, pool netip.Prefix, a netip.Addr) bool {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.Networks {
		if n.ID == networkID && slices.ContainsFunc(n.Pools, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return true
		}
	}
	return pool.Contains(a)
}

// change changes the records and writes them to disk. Answers, to the engine too, must not
// depend on unsaved records.
func (r *records) change(f func(*content)) error {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	next := content{Networks: maps.Clone(r.Networks), Endpoints: maps.Clone(r.Endpoints), Subnets: r.Subnets}
	f(&next)
	b, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("encode network driver's record: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(r.path), 0o700); err != nil {
		return fmt.Errorf("write network driver's record: %w", err)
	}
	if err := atomicfile.Write(r.path, b, 0o600); err != nil {
		return fmt.Errorf("write network driver's record: %w", err)
	}
	r.content = next
	return nil
}
