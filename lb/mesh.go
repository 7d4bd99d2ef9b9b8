package lb

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Mesh is the routing mesh of one node. It owns the load balancer tables, the node state that they were
// compiled from, and the set of nodes whose tasks get no new connections (muted nodes). The data planes only
// apply the changes.
type Mesh struct {
	served []*served // one entry for IPv4, and optionally one for IPv6

	mu         sync.Mutex                // serializes Set, Mute and Clear
	state      *api.NodeState            // nil before the first call to Set
	muted      map[string]bool           // the IDs of the nodes whose tasks get no new connections
	containers map[netip.Addr][]api.Port // the published ports of standalone containers, by container IP address
	expiry     *time.Timer               // runs while a port holds connections for a restart
}

// Plane is a data plane of the routing mesh. It forwards new connections to the backends in the load balancer
// table, for all ports or for the subset that it is responsible for.
type Plane interface {
	// Apply applies a change of the load balancer table. After it returns nil, no new connection goes to a
	// backend that is not in the table. After an error, the plane loads the whole table on the next change.
	Apply(ctx context.Context, c Change) error
	// Clear removes everything that Apply created.
	Clear(ctx context.Context) error
	// Differs describes how the plane's actual configuration differs from the load balancer table. It returns
	// "" if they match.
	Differs() (string, error)
}

// New returns a routing mesh that serves nothing yet. The compile function builds the load balancer table
// from a node state. It is Compile, or CompileRelay on a node that cannot use the cluster's networks.
func New(compile func(*api.NodeState, map[string]bool) Table, planes ...Plane) *Mesh {
	return &Mesh{served: []*served{{compile: compile, planes: planes}}, muted: map[string]bool{}}
}

// WithIPv6 adds data planes that forward connections to the IPv6 addresses of tasks. They are used only while
// containers on this node have IPv6 addresses. WithIPv6 returns the mesh, and must be called before Set.
func (m *Mesh) WithIPv6(planes ...Plane) *Mesh {
	s := &served{ipv6: true, planes: planes}
	s.compile = func(state *api.NodeState, muted map[string]bool) Table { return CompileIPv6(state, muted, s.cut) }
	m.served = append(m.served, s)
	return m
}

// WithTunnels sets the function that reports whether the tunnel for encrypted or for unencrypted networks
// carries IPv6. If the tunnel does not, IPv6 clients reach only the tasks on this node. WithTunnels returns
// the mesh, and must be called after WithIPv6.
func (m *Mesh) WithTunnels(carryIPv6 func(encrypted bool) bool) *Mesh {
	for _, s := range m.served {
		s.carries = carryIPv6
	}
	return m
}

// Set configures the routing mesh for the services in a node state. After it returns nil, no new connection
// goes to a task that is not in that state.
func (m *Mesh) Set(ctx context.Context, state *api.NodeState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.apply(ctx, state, m.muted)
}

// Mute stops or resumes sending new connections to the tasks of a node.
func (m *Mesh) Mute(ctx context.Context, nodeID string, mute bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.muted[nodeID] == mute {
		return nil
	}
	muted := maps.Clone(m.muted)
	delete(muted, nodeID)
	if mute {
		muted[nodeID] = true
	}
	if m.state == nil {
		m.muted = muted
		return nil
	}
	return m.apply(ctx, m.state, muted)
}

func (m *Mesh) apply(ctx context.Context, state *api.NodeState, muted map[string]bool) error {
	m.state, m.muted = state, muted
	var errs []error
	for _, s := range m.served {
		errs = append(errs, s.apply(ctx, state, muted, m.containers))
	}
	m.scheduleExpiry()
	return errors.Join(errs...)
}

// Clear stops the routing mesh from serving, and forgets which nodes were excluded with Mute.
func (m *Mesh) Clear(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.muted, m.containers = nil, map[string]bool{}, nil
	var errs []error
	for _, s := range m.served {
		errs = append(errs, s.clear(ctx))
	}
	m.scheduleExpiry()
	return errors.Join(errs...)
}

// Differs describes how the data planes' actual configuration differs from the load balancer tables. It
// returns "" if they match.
func (m *Mesh) Differs() (string, error) {
	var (
		found []string
		errs  []error
	)
	for _, p := range m.planes() {
		d, err := p.Differs()
		if d != "" {
			found = append(found, d)
		}
		errs = append(errs, err)
	}
	return strings.Join(found, "; "), errors.Join(errs...)
}

// ServesIPv6 reports whether the routing mesh forwards connections to the IPv6 addresses of tasks.
func (m *Mesh) ServesIPv6() bool {
	return slices.ContainsFunc(m.served, func(s *served) bool { return s.ipv6 && s.used.Load() })
}

// planes returns the data planes of all IP versions that are in use.
func (m *Mesh) planes() (out []Plane) {
	for _, s := range m.served {
		if !s.ipv6 || s.used.Load() {
			out = append(out, s.planes...)
		}
	}
	return out
}

// changedServices reduces two node states to the services that differ between them. States share their
// unchanged objects, so comparing pointers is enough. ok is false if something has changed that affects all
// services.
func changedServices(old, now *api.NodeState) (before, after *api.NodeState, ok bool) {
	if !maps.Equal(old.Networks, now.Networks) || !maps.EqualFunc(old.Peers, now.Peers, samePeer) || !sameNode(old.Node, now.Node) ||
		!slices.Equal(old.TrustedProxies, now.TrustedProxies) ||
		old.Console != now.Console || !old.AppLogins.Equal(now.AppLogins) || old.PrivateSource != now.PrivateSource {
		return nil, nil, false
	}
	if canaries(old) != nil || canaries(now) != nil {
		return nil, nil, false // With a canary, a change to one service affects another service.
	}
	b, a := *old, *now
	b.Endpoints, a.Endpoints = map[string]*api.Endpoint{}, map[string]*api.Endpoint{}
	for id, e := range now.Endpoints {
		if was := old.Endpoints[id]; was != e {
			a.Endpoints[id] = e
		}
	}
	for id, e := range old.Endpoints {
		if now.Endpoints[id] != e {
			b.Endpoints[id] = e
		}
	}
	return &b, &a, true
}

func samePeer(a, b api.Peer) bool {
	return a.DataPath == b.DataPath && a.Second == b.Second && a.Networkless == b.Networkless && slices.Equal(a.Underlay.Endpoints, b.Underlay.Endpoints)
}

func sameNode(a, b *api.Node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.ID == b.ID && a.DataPath == b.DataPath && a.Second == b.Second && a.Status.Addr == b.Status.Addr &&
		a.IsOutOfService() == b.IsOutOfService() &&
		maps.Equal(a.Spec.Labels, b.Spec.Labels) && maps.Equal(a.Description.Engine.Labels, b.Description.Engine.Labels)
}
