package lb

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"shoal/internal/api"
)

// Mesh is the routing mesh of one node. It owns the tables: the state they were
// compiled from, and the nodes that are muted. The data planes only apply what
// changes.
type Mesh struct {
	served []*served // for IPv4, and perhaps for IPv6

	mu         sync.Mutex                // orders Set, Mute and Clear
	state      *api.NodeState            // nil before the first Set
	muted      map[string]bool           // by node ID
	containers map[netip.Addr][]api.Port // of standalone containers, by address
}

// Plane is a data plane: it sends new connections to the backends of the table, or of its
// share of the ports.
type Plane interface {
	// Apply applies a change. When it returns nil, no new connection goes to a backend that
	// is not in the table. After an error, the next change makes the plane load the whole
	// table.
	Apply(ctx context.Context, c Change) error
	// Clear removes everything that Apply created.
	Clear(ctx context.Context) error
	// Differs describes how what is served differs from the table, or returns "".
	Differs() (string, error)
}

// New returns a mesh that serves nothing yet. compile is Compile, or CompileRelay
// on a node that has none of the cluster's networks.
func New(compile func(*api.NodeState, map[string]bool) Table, planes ...Plane) *Mesh {
	return &Mesh{served: []*served{{compile: compile, planes: planes}}, muted: map[string]bool{}}
}

// WithIPv6 adds planes that serve tasks by their IPv6 addresses. They are used only while containers of
// this node have some. It returns the mesh, and must be called before Set.
func (m *Mesh) WithIPv6(planes ...Plane) *Mesh {
	s := &served{ipv6: true, planes: planes}
	s.compile = func(state *api.NodeState, muted map[string]bool) Table { return CompileIPv6(state, muted, s.cut) }
	m.served = append(m.served, s)
	return m
}

// WithTunnels makes the mesh ask whether the tunnel of encrypted networks, or of the others, carries IPv6. If
// not, clients reach only the tasks of this node by it. It returns the mesh, and must be called after WithIPv6.
func (m *Mesh) WithTunnels(carryIPv6 func(encrypted bool) bool) *Mesh {
	for _, s := range m.served {
		s.carries = carryIPv6
	}
	return m
}

// Set serves the services of a node state. When it returns nil, no new connection
// goes to a task that the state does not list.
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
	return errors.Join(errs...)
}

// Clear stops serving and forgets which nodes are muted.
func (m *Mesh) Clear(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.muted, m.containers = nil, map[string]bool{}, nil
	var errs []error
	for _, s := range m.served {
		errs = append(errs, s.clear(ctx))
	}
	return errors.Join(errs...)
}

// Differs describes how what the planes serve differs from the tables, or returns "".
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

// ServesIPv6 reports whether tasks are served by their IPv6 addresses.
func (m *Mesh) ServesIPv6() bool {
	return slices.ContainsFunc(m.served, func(s *served) bool { return s.ipv6 && s.used.Load() })
}

// planes returns those of all IP versions that are in use.
func (m *Mesh) planes() (out []Plane) {
	for _, s := range m.served {
		if !s.ipv6 || s.used.Load() {
			out = append(out, s.planes...)
		}
	}
	return out
}

// changedServices reduces two states to the services that differ. States share
// what did not change, so comparing pointers is enough. ok is false if anything
// that concerns all services differs.
func changedServices(old, now *api.NodeState) (before, after *api.NodeState, ok bool) {
	if !maps.Equal(old.Networks, now.Networks) || !maps.EqualFunc(old.Peers, now.Peers, samePeer) || !sameNode(old.Node, now.Node) || !slices.Equal(old.TrustedProxies, now.TrustedProxies) || old.Console != now.Console {
		return nil, nil, false
	}
	if canaries(old) != nil || canaries(now) != nil {
		return nil, nil, false // a change of one service concerns another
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
		maps.Equal(a.Spec.Labels, b.Spec.Labels) && maps.Equal(a.Description.Engine.Labels, b.Description.Engine.Labels)
}
