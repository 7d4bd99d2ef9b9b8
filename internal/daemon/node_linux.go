package daemon

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/membership"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/doctor"
	"shoal/internal/doctor/collect"
	"shoal/internal/httpapi"
	"shoal/lb"
)

// node answers the API's requests for this machine. Init, Join, Leave and Unlock are
// methods of membership.Node, the others need the current member, if any.
type node struct {
	*membership.Node
	machine   *collect.Machine
	dataPlane string
}

// current returns the running member, nil if there is none.
func (n *node) current() *member {
	r, _ := n.Node.Current()
	if r == nil {
		return nil
	}
	return r.Member.(*member)
}

var errNotIn = errdefs.ErrUnavailable.WithMessage("This node is not part of a swarm")

// Status returns what this node knows of itself.
func (n *node) Status() httpapi.NodeStatus {
	s := httpapi.NodeStatus{State: swarm.LocalNodeStateInactive, DataPlane: n.dataPlane}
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
		return s
	}
	m := r.Member.(*member)
	if outer := m.nodenet.Endpoints(); len(outer) > 0 { // clients and new nodes are not in the WireGuard network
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
	case r.Parts().Locked != nil:
		f.State, f.NodeID = doctor.Locked, r.Parts().Record.Get().NodeID
	default:
		f.State, f.NodeID, f.Since = doctor.Pending, r.Parts().Record.Get().NodeID, r.Since
		if r.Parts().Welcomed() {
			f.State = doctor.Active
		}
		facts = r.Member.(*member).facts
	}
	return n.machine.Diagnose(ctx, f, facts)
}

// Control returns the API operations while this node leads.
func (n *node) Control() *control.Control {
	if m := n.current(); m != nil && m.manager != nil && m.manager.Usable(context.Background()) {
		return m.manager.control
	}
	return nil
}

// Replica returns the operations on this manager's own copy of the state, once it has
// one.
func (n *node) Replica() *control.Control {
	if m := n.current(); m != nil && m.manager != nil && m.manager.store.View().Cluster() != nil {
		return m.manager.control
	}
	return nil
}

// Forward returns a proxy to the leader, on a manager that does not lead.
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
		return slices.Collect(m.manager.store.View().Networks.All())
	}
	if m.facts == nil {
		return nil
	}
	if s := m.facts.State(); s != nil {
		return slices.Collect(maps.Values(s.Networks))
	}
	return nil
}

// RegistryAuth implements httpapi.Node. Managers have the credentials in their own copy
// of the state.
func (n *node) RegistryAuth(image string) string {
	m := n.current()
	if m == nil || m.manager == nil {
		return ""
	}
	return m.manager.store.View().RegistryAuth(image)
}

// published returns a function that finds the ports of this node that the mesh leads to the container at an
// address: those of a standalone container, or a task's in host mode.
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
