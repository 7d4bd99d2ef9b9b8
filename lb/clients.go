package lb

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Clients returns the sorted IDs of the services that clients have connected to, or tried to connect to,
// through this node. It counts connections to published ports, and the services in routed, which got requests
// through the built-in reverse proxy. ok is false if this cannot be determined.
func (m *Mesh) Clients(state *api.NodeState, routed map[string]bool) (services []string, ok bool) {
	traffic, all, err := m.count()
	if err != nil || !all {
		return nil, false
	}
	return clients(state, traffic, routed), true
}

func clients(state *api.NodeState, traffic map[PortID]Traffic, routed map[string]bool) []string {
	reached, names := map[string]bool{}, map[string]bool{}
	for id, e := range state.Endpoints {
		if routed[id] || slices.ContainsFunc(e.Ports, func(p api.Port) bool {
			t := traffic[PortID{p.Protocol, p.Published}]
			return t.Opened+t.Refused > 0
		}) {
			reached[id], names[e.ServiceName] = true, true
		}
	}
	for id, e := range state.Endpoints { // Include canaries, because they receive some of the original service's clients.
		if e.Canary != nil && names[e.Canary.Of] {
			reached[id] = true
		}
	}
	return slices.Sorted(maps.Keys(reached))
}

// Connected returns the services that have a task on another node with an open connection from or through
// this node. open holds the backend IP addresses of the open connections.
func Connected(state *api.NodeState, open map[netip.Addr]bool) (services []string) {
	for id, e := range state.Endpoints {
		if slices.ContainsFunc(e.Backends, func(b api.Backend) bool {
			return b.NodeID != state.Node.ID && slices.ContainsFunc(b.Networks, func(at api.Attachment) bool { return open[at.Addr.Addr()] })
		}) {
			services = append(services, id)
		}
	}
	return services
}

// Reached tracks the services that clients have connected to through this node. It maps each service ID to
// the service's last endpoint that had tasks. A service stays in the map as long as those tasks may have open
// connections, because its counters may be reset, its ports may change, and the tasks of a removed service
// finish their open connections.
type Reached map[string]*api.Endpoint

// Add adds the given services from a node state, and forgets removed services that have no tasks left. It
// returns the sorted IDs of all tracked services.
func (r Reached) Add(state *api.NodeState, services []string) []string {
	for _, id := range services {
		if r[id] == nil {
			r[id] = state.Endpoints[id]
		}
	}
	for id, last := range r {
		now := state.Endpoints[id]
		switch {
		case now != nil && len(now.Backends) > 0:
			r[id] = now
		case now == nil && !slices.ContainsFunc(last.Backends, func(b api.Backend) bool { return state.Remotes[b.TaskID] != nil }):
			delete(r, id)
		}
	}
	return slices.Sorted(maps.Keys(r))
}
