package nodenet

import (
	"context"
	"maps"
	"slices"
	"time"

	"shoal/cluster"
	"shoal/cluster/store"
	"shoal/internal/api"
)

// SetState takes the peers from a state that a leader of this epoch sent.
func (n *Network) SetState(s *api.NodeState, epoch cluster.Epoch) {
	n.offer(viewOfState(s, epoch), true)
}

// FollowStore takes the peers from a manager's own state, until ctx ends. So a new node is known as soon
// as it is admitted, also to a manager without a session.
func (n *Network) FollowStore(ctx context.Context, s *store.Store, epoch func() cluster.Epoch) error {
	return s.RunOnChange(ctx, func() time.Duration {
		n.offer(viewOfStore(s.View(), epoch(), n.cfg.NodeID), false)
		return 0
	}, api.KindNode, api.KindCluster)
}

// offer replaces the view by a newer one. A session completes a partial one in any case: it may be a few
// entries behind, and sends no further state unless these concern the node.
func (n *Network) offer(v View, session bool) {
	if !v.On() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !v.before(n.view.Position) || session && n.view.Partial {
		n.replace(v)
	}
}

// replace sets the view. The caller holds the lock.
func (n *Network) replace(v View) {
	old := n.view
	if n.view = v; v.sameNetwork(old) {
		return
	}
	maps.DeleteFunc(n.introduced, func(id, _ string) bool {
		was, _ := old.Peer(id)
		is, ok := v.Peer(id)
		return !ok || !slices.Equal(was.Keys, is.Keys)
	})
	for end, id := range n.streams {
		if _, ok := v.Peer(id); !ok {
			(*end)()
		}
	}
	n.changed.Notify()
}

// introduce accepts the key that a peer has shown over TLS, until the managers name others. Without that, two
// managers that have missed each other's new keys could never form the quorum that stores them.
func (n *Network) introduce(nodeID, key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	named := slices.ContainsFunc(n.view.Peers, func(p api.UnderlayPeer) bool { return slices.Contains(p.Keys, key) }) // maybe as another's
	if _, ok := n.view.Peer(nodeID); ok && !named && n.introduced[nodeID] != key {
		n.introduced[nodeID] = key
		n.changed.Notify()
	}
}
