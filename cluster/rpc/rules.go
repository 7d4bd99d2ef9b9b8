package rpc

import (
	"net/http"
	"net/netip"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// managerRules implements the access Rules on a manager.
type managerRules struct {
	node    *cluster.Node
	store   *store.Store
	client  *Client
	leading func() bool
}

// ManagerRules returns Rules that check requests against the cluster's state. The leading function reports
// whether this manager is the leader and has applied the whole cluster state.
func ManagerRules(node *cluster.Node, s *store.Store, c *Client, leading func() bool) Rules {
	return &managerRules{node, s, c, leading}
}

// mayCall checks the sender of a request against an access rule. The sender is identified only by the
// connection's certificate. Every request is checked, because the cluster state may have changed since the
// connection was opened.
func (m *managerRules) mayCall(r *http.Request, rule Who) error {
	if rule == Anyone {
		return nil
	}
	id, err := ca.PeerIdentity(r.TLS)
	if err != nil {
		return err
	}
	if rule == Certified {
		return m.node.Admit(id, cluster.ProtocolHTTP)
	}
	if err := m.node.RequireMember(id); err != nil || rule == Nodes {
		return err
	}
	n, ok := m.store.View().Nodes.Get(id.NodeID)
	if id.Role != ca.RoleManager || !ok || n.Role != swarm.NodeRoleManager {
		return errdefs.ErrPermissionDenied.WithMessage("node " + id.NodeID + " is not a manager")
	}
	return nil
}

// isLeader reports whether this manager is the leader. If another manager is the leader, the response names
// the leader's address in the IP version of the request, because the peer may support only that IP version
// and may not know the leader yet.
func (m *managerRules) isLeader(r *http.Request, answer http.Header) bool {
	if m.leading() {
		return true
	}
	if id, addr, ok := m.client.Leader(); ok && id != m.client.cfg.Self.NodeID {
		if n, ok := m.store.View().Nodes.Get(id); ok {
			from, _ := netip.ParseAddrPort(r.RemoteAddr)
			// addr is the address that this manager uses for the leader, which may be the leader's address in
			// the other IP version.
			at, _ := netip.ParseAddrPort(addr)
			if other, ok := n.Addrs().PortIn(from.Addr()); ok && at.Addr().Is4() != other.Addr().Is4() {
				addr = other.String()
			}
		}
		answer.Set(session.LeaderHeader, id+" "+addr)
	}
	return false
}

// workerRules implements the access Rules on a worker, which only knows which nodes are members of its cluster.
type workerRules func() *api.NodeState

// WorkerRules returns Rules that check requests against the last state that the managers sent.
func WorkerRules(state func() *api.NodeState) Rules { return workerRules(state) }

// mayCall rejects all requests to endpoints that are meant for managers or for joining machines, because
// workers do not serve such endpoints.
func (state workerRules) mayCall(r *http.Request, rule Who) error {
	id, err := ca.PeerIdentity(r.TLS)
	if err != nil {
		return err
	}
	if rule == Certified {
		return nil
	}
	if rule != Nodes || !state().Knows(id.NodeID) {
		return errdefs.ErrPermissionDenied.WithMessage("node " + id.NodeID + " is not a member of this cluster")
	}
	return nil
}

// isLeader is always false on a worker.
func (workerRules) isLeader(*http.Request, http.Header) bool { return false }
