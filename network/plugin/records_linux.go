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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Network is a network as the engine created it. The driver stores it, because the engine sends the details
// only once.
type Network struct {
	ID string // the network's ID in the cluster
	// Pools are the address ranges that the engine expects this network's IP addresses to be in.
	Pools    []netip.Prefix `json:",omitempty"`
	MTU      int            `json:",omitempty"` // 0 means the largest MTU that fits the tunnel between nodes
	Internal bool           `json:",omitempty"`
	// Encrypted is true if the network is encrypted, which reduces the MTU that fits the tunnel.
	Encrypted bool `json:",omitempty"`
}

// Endpoint is a container's attachment to a network.
type Endpoint struct {
	NetworkID string // the network's ID on the engine
	Addr      netip.Prefix
	IPv6      netip.Addr `json:",omitzero"` // the IPv6 address, whose last 32 bits are Addr
	MAC       string
	IfName    string `json:",omitempty"` // the interface name inside the container, if the user chose one
	Sandbox   string `json:",omitempty"` // the path of the container's network namespace, set once the container has joined
	// Ports are the ports that a standalone container publishes on this node.
	Ports []api.Port `json:",omitempty"`
}

// content is the content of the driver's state file. Networks and endpoints are keyed by the engine's IDs.
type content struct {
	Networks  map[string]Network
	Endpoints map[string]Endpoint
	// the subnets of each network as the managers last sent them, keyed by the network's ID in the cluster
	Subnets map[string][]netip.Prefix
}

// records is the driver's persistent state, which survives daemon restarts. It is only a cache of the
// engine's calls. If it is lost, containers keep running, and their IP addresses are recovered from the
// engine's next calls and from the kernel.
type records struct {
	path string
	log  *zap.Logger

	load func() // reads the state file on the first call only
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
		// Do not fail: without the driver, no container on this host could start or stop, and the records can
		// be rebuilt.
		r.log.Error("the network driver's state file is damaged; continuing without it", zap.String("file", r.path), zap.Error(err))
		return
	}
	for id, n := range c.Networks {
		r.Networks[id] = n
	}
	r.Subnets = c.Subnets
	for id, e := range c.Endpoints {
		// Skip containers that were running when the host went down. Their interface is gone, and their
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

// subnets returns the subnets of all networks. Callers must not modify the result.
func (r *records) subnets() map[string][]netip.Prefix {
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Subnets
}

// takes reports whether the engine accepts an IP address for a network, which is given by its ID in the
// cluster. The address must be in pool or in one of the pools that the network was created with.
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

// change modifies the records and writes them to disk. The change takes effect only after it is saved,
// because responses, including those to the engine, must not depend on unsaved records.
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
