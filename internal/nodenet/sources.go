package nodenet

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// SetState updates the WireGuard peers from a node state that a leader of the given epoch sent.
func (n *Network) SetState(s *api.NodeState, epoch cluster.Epoch) {
	n.offer(viewOfState(s, epoch), true)
}

// FollowStore keeps the WireGuard peers in sync with a manager's own store, until ctx is canceled. This way a
// manager learns of a new node as soon as the node has joined, even if the manager has no session with the
// leader.
func (n *Network) FollowStore(ctx context.Context, s *store.Store, epoch func() cluster.Epoch) error {
	return s.RunOnChange(ctx, func() time.Duration {
		n.offer(viewOfStore(s.View(), epoch(), n.cfg.NodeID), false)
		return 0
	}, api.KindNode, api.KindCluster)
}

// offer replaces the node's information about the WireGuard network (View) unless the given View is older. A
// View from the session with the leader always replaces a View in which only the relays are up to date, even
// if it is a few log entries behind, because the leader sends no further state unless those entries affect
// this node.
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

// replace sets the node's information about the WireGuard network and its peers (View). The caller holds the lock.
func (n *Network) replace(v View) {
	old := n.view
	n.view = v
	if v.sameNetwork(old) {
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

// introduce accepts the WireGuard key that a peer has presented over TLS, until the managers report different
// keys for that peer. Otherwise, two managers that have missed each other's new keys could never form the
// quorum that is needed to store those keys.
func (n *Network) introduce(nodeID, key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	// The key may already be listed for a different node.
	named := slices.ContainsFunc(n.view.Peers, func(p api.UnderlayPeer) bool { return slices.Contains(p.Keys, key) })
	if _, ok := n.view.Peer(nodeID); ok && !named && n.introduced[nodeID] != key {
		n.introduced[nodeID] = key
		n.changed.Notify()
	}
}
