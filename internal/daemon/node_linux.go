package daemon

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/service/control"
)

// node handles the API requests that concern this machine. Init, Join, Leave and Unlock come from the
// embedded membership.Node. The other methods use the running cluster member, if there is one.
type node struct {
	*membership.Node
	machine   *collect.Machine
	dataPlane string
	apiPort   apiPort
	apiTunnel apiTunnel
	joinedAt  atomic.Value // a time.Time; see api.JoinedAtHeader
}

// adopt connects a new member to the parts of the node that outlast a membership.
func (n *node) adopt(m *member) *member {
	n.joinedAt.Store(time.Now())
	if m.manager != nil {
		m.work = append(m.work, func(ctx context.Context) error { return n.apiPort.follow(ctx, m.manager.store) })
		m.work = append(m.work, func(ctx context.Context) error { return n.apiTunnel.follow(ctx, m.manager.store, &n.apiPort) })
	}
	return m
}

// current returns the running cluster member. It returns nil if there is none, or if this machine was
// rejected as a clone of another node.
func (n *node) current() *member {
	r, _ := n.Node.Current()
	if r == nil || r.Member.(*member).guard.problem() != "" {
		return nil
	}
	return r.Member.(*member)
}

var errNotIn = errdefs.ErrUnavailable.WithMessage("This node is not part of a swarm")

// Status returns this node's own view of its status in the cluster.
func (n *node) Status() httpapi.NodeStatus {
	s := httpapi.NodeStatus{State: swarm.LocalNodeStateInactive, DataPlane: n.dataPlane, APIAddr: n.apiPort.addr()}
	s.JoinedAt, _ = n.joinedAt.Load().(time.Time)
	r, id := n.Node.Current()
	if r != nil {
		id = new(r.Parts().Record.Get())
	}
	if id == nil {
		return s
	}
	s.NewRole = n.NewRole()
	s.NodeID, s.NodeAddr, s.ClusterID, s.State = id.NodeID, id.Host(), id.ClusterID, swarm.LocalNodeStatePending
	if r == nil {
		s.StartedAt = time.Now()
		return s
	}
	s.StartedAt = r.Since
	m := r.Member.(*member)
	if problem := m.guard.problem(); problem != "" {
		s.State, s.Err = swarm.LocalNodeStateError, problem
		return s
	}
	// Report the node's IP address outside the WireGuard network, because clients and new nodes are not part
	// of that network.
	if outer := m.nodenet.Endpoints(); len(outer) > 0 {
		s.NodeAddr = outer[0].Addr().String()
	}
	s.ControlAvailable = m.manager != nil
	s.RemoteManagers = id.Managers
	if m.peers != nil {
		s.RemoteManagers = m.peers.managers.List()
	}
	s.RemoteManagers = m.outerAddrs(s.RemoteManagers)
	if m.parts.Locked != nil {
		s.State = swarm.LocalNodeStateLocked
		return s
	}
	if m.parts.Welcomed() {
		s.State = swarm.LocalNodeStateActive
	}
	s.Err = cmp.Or(m.facts.Refused(), m.removed(), refusedOutside(m.parts.Outside))
	if m.manager != nil {
		s.Quorum = m.manager.raft.Quorum()
		if err := m.manager.Replaced(); err != nil {
			s.State, s.Err = swarm.LocalNodeStateError, err.Error()
		}
	}
	return s
}

// Diagnose checks this node and its connections to its peers.
func (n *node) Diagnose(ctx context.Context) []doctor.Finding {
	r, again := n.Node.Current()
	f := doctor.Facts{State: doctor.NotInCluster}
	var facts *collect.Node
	switch {
	case r == nil && again != nil:
		f.State, f.NodeID, f.Since = doctor.Pending, again.NodeID, time.Now()
	case r == nil:
	case r.Member.(*member).guard.problem() != "":
		guard := r.Member.(*member).guard
		return doctor.Refused(guard.problem(), membership.RefusalPath(guard.dataDir))
	case r.Parts().Locked != nil:
		f.State, f.NodeID = doctor.Locked, r.Parts().Record.Get().NodeID
	default:
		f.State, f.NodeID, f.Since = doctor.Pending, r.Parts().Record.Get().NodeID, r.Since
		if r.Parts().Welcomed() {
			f.State = doctor.Active
		}
		facts = r.Member.(*member).facts
	}
	return n.withLostAddresses(n.machine.Diagnose(ctx, f, facts))
}

// Control returns the cluster API operations if this node is the leader, and nil otherwise.
func (n *node) Control() *control.Control {
	if m := n.current(); m != nil && m.manager != nil && m.manager.Usable(context.Background()) {
		return m.manager.control
	}
	return nil
}

// Replica returns the cluster API operations on this manager's own copy of the cluster state, or nil if it
// has no copy yet.
func (n *node) Replica() *control.Control {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil
	}
	if replica := m.manager.replica(); replica.View().Cluster() != nil {
		return replica
	}
	return nil
}

// Forward returns a handler that proxies requests to the leader. It is used on managers that are not the leader.
func (n *node) Forward() http.Handler {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil
	}
	way, base, ok := m.manager.forward.Leader()
	if !ok {
		return nil
	}
	return httpapi.Proxy(way, base)
}

// Networks returns the cluster's networks that this node knows.
func (n *node) Networks() []*api.Network {
	m := n.current()
	if m == nil {
		return nil
	}
	if m.manager != nil {
		return slices.Collect(m.manager.OwnState().View().Networks.All())
	}
	if m.facts == nil {
		return nil
	}
	if s := m.facts.State(); s != nil {
		return slices.Collect(maps.Values(s.Networks))
	}
	return nil
}

// RegistryAuth implements httpapi.Node. Managers read the registry credentials from their own copy of the
// cluster state.
func (n *node) RegistryAuth(image string) string {
	m := n.current()
	if m == nil || m.manager == nil {
		return ""
	}
	return m.manager.store.View().RegistryAuth(image)
}

// published returns a function that finds the ports on this node that the routing mesh forwards to the
// container with a given IP address. These are the published ports of a standalone container, or the host
// mode ports of a task.
func (n *node) published(routing *mesh) func(netip.Addr) []api.Port {
	return func(at netip.Addr) []api.Port {
		ports := routing.Published(at)
		if m := n.current(); len(ports) == 0 && m != nil && m.facts != nil {
			if s := m.facts.State(); s != nil {
				return lb.HostPortsAt(s, at)
			}
		}
		return ports
	}
}
