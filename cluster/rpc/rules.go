package rpc

import (
	"net/http"
	"net/netip"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/session"
	"shoal/cluster/store"
	"shoal/internal/api"
)

// managerRules are the Rules of a manager.
type managerRules struct {
	node    *cluster.Node
	store   *store.Store
	client  *Client
	leading func() bool
}

// ManagerRules checks requests against the cluster's state. leading reports whether
// this manager leads and has applied all of that.
func ManagerRules(node *cluster.Node, s *store.Store, c *Client, leading func() bool) Rules {
	return &managerRules{node, s, c, leading}
}

// mayCall checks the peer of a request against a rule. Only the connection's
// certificate identifies the peer. The connection may be older than the current
// state, so every request is checked.
func (m *managerRules) mayCall(r *http.Request, rule Who) error {
	if rule == Anyone {
		return nil
	}
	id, err := ca.PeerIdentity(r.TLS)
	if err != nil {
		return err
	}
	if err := m.node.Admit(id, cluster.ProtocolHTTP); err != nil {
		return err
	}
	if rule == Certified || rule == Nodes {
		return nil
	}
	n, ok := m.store.View().Nodes.Get(id.NodeID)
	if id.Role != ca.RoleManager || !ok || n.Role != swarm.NodeRoleManager {
		return errdefs.ErrPermissionDenied.WithMessage("node " + id.NodeID + " is not a manager")
	}
	return nil
}

// isLeader names another leader in the IP version of the request: the peer may have no other, and not know
// that manager yet.
func (m *managerRules) isLeader(r *http.Request, answer http.Header) bool {
	if m.leading() {
		return true
	}
	if id, addr, ok := m.client.Leader(); ok && id != m.client.cfg.Self.NodeID {
		if n, ok := m.store.View().Nodes.Get(id); ok {
			from, _ := netip.ParseAddrPort(r.RemoteAddr)
			at, _ := netip.ParseAddrPort(addr) // as this manager uses it, which may be the second one
			if other, ok := n.Addrs().PortIn(from.Addr()); ok && at.Addr().Is4() != other.Addr().Is4() {
				addr = other.String()
			}
		}
		answer.Set(session.LeaderHeader, id+" "+addr)
	}
	return false
}

// workerRules are the Rules of a worker: it knows only the members of its cluster.
type workerRules func() *api.NodeState

// WorkerRules checks requests against the last state that the managers sent.
func WorkerRules(state func() *api.NodeState) Rules { return workerRules(state) }

// mayCall admits no one to endpoints for managers or joining machines: workers have none.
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
