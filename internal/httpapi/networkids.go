package httpapi

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Containers are connected to a local Docker engine network that backs the cluster network and has its own
// ID. Clients must see the cluster network's ID instead, because they match containers with networks by ID.

// networkIDs caches, for each network of the local Docker engine, the ID that is shown to clients.
type networkIDs struct {
	mu    sync.Mutex
	shown map[string]string
}

// maxNetworkIDs limits the size of the network ID cache. The cache keeps removed networks, because the last
// events of those networks still refer to them.
const maxNetworkIDs = 4096

// shownID returns the ID that clients see for a network of the local Docker engine.
func (e *engine) shownID(ctx context.Context, id string) string {
	e.networks.mu.Lock()
	defer e.networks.mu.Unlock()
	if shown, known := e.networks.shown[id]; known {
		return shown
	}
	var all []engineNetwork
	if err := e.getJSON(ctx, "/networks", &all); err != nil {
		return id // The engine's own ID is better than failing the request. The next call retries the lookup.
	}
	if e.networks.shown == nil || len(e.networks.shown) > maxNetworkIDs {
		e.networks.shown = map[string]string{}
	}
	e.networks.shown[id] = id // If the network no longer exists, clients see the engine's ID unchanged.
	for _, n := range all {
		e.networks.shown[n.ID] = n.ID
		if cluster := n.Labels[labelNetwork]; cluster != "" {
			e.networks.shown[n.ID] = cluster
		}
	}
	return e.networks.shown[id]
}

// networkOfContainer matches the ID of a container's network in any response from the Docker engine. The ID
// is replaced directly in the JSON text, so that the rest of the response stays unchanged.
var networkOfContainer = lazyregexp.New(`"NetworkID":"[0-9a-f]{64}"`)

func (e *engine) showNetworks(ctx context.Context, answer []byte) []byte {
	return networkOfContainer().ReplaceAllFunc(answer, func(field []byte) []byte {
		key, id, _ := bytes.Cut(field, []byte(":"))
		return []byte(string(key) + `:"` + e.shownID(ctx, strings.Trim(string(id), `"`)) + `"`)
	})
}

// passWithNetworks forwards a request whose response lists containers to the Docker engine, and rewrites the
// containers' networks and ports in the response.
func (s *server) passWithNetworks(w http.ResponseWriter, r *request) error {
	r.edit = s.engine.showContainers
	return s.engine.pass(w, r)
}

// filterNetworks extends a container filter that refers to cluster networks with the IDs of the engine
// networks that back them. As in Docker, the filter may use network names, IDs or ID prefixes.
func (s *server) filterNetworks(ctx context.Context, f filters.Args) (changed bool, err error) {
	if !f.Contains("network") || !s.inCluster() {
		return false, nil
	}
	local, _, err := s.engineNetworks(ctx, filters.NewArgs(filters.Arg("label", labelNetwork)))
	if err != nil {
		return false, err
	}
	for _, c := range candidates(local, s.node.Networks()) {
		for _, ref := range f.Get("network") {
			if c.engineID != "" && c.cluster && (ref == c.name || strings.HasPrefix(c.id, ref)) {
				for _, id := range append(c.otherIDs, c.engineID) {
					f.Add("network", id)
				}
				changed = true
			}
		}
	}
	return changed, nil
}
