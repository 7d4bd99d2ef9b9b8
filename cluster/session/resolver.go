package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// conflictResolver finds nodes that report the same identifier, such as an IP address or a key (see
// setTunnels). It reevaluates a conflict when one of the nodes changes, because a node does not resend an
// unchanged Hello.
type conflictResolver struct {
	store *store.Store
	log   *zap.Logger

	mu     sync.Mutex
	nodes  map[string][]string // nodes maps each identifier to the IDs of the nodes that use it.
	ofNode map[string][]string // ofNode maps each node ID to the node's identifiers.
}

func newConflictResolver(s *store.Store, log *zap.Logger) *conflictResolver {
	r := &conflictResolver{store: s, log: log, nodes: map[string][]string{}, ofNode: map[string][]string{}}
	for n := range s.View().Nodes.All() {
		r.index(n.ID)
	}
	return r
}

// index updates the index with the addresses and keys that the node currently has in the store.
func (r *conflictResolver) index(nodeID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Read the node while holding the lock. Otherwise an older state could overwrite a newer one in the index.
	n, _ := r.store.Node(nodeID)
	ids := identifiers(n)
	if slices.Equal(ids, r.ofNode[nodeID]) {
		return
	}
	for _, id := range r.ofNode[nodeID] {
		r.nodes[id] = slices.DeleteFunc(r.nodes[id], func(o string) bool { return o == nodeID })
		if len(r.nodes[id]) == 0 {
			delete(r.nodes, id)
		}
	}
	for _, id := range ids {
		r.nodes[id] = append(r.nodes[id], nodeID)
	}
	r.ofNode[nodeID] = ids
	if len(ids) == 0 {
		delete(r.ofNode, nodeID)
	}
}

func (r *conflictResolver) lookup(id string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.nodes[id])
}

// others returns a function that finds all nodes in the store view that use a given identifier, excluding the
// node nodeID.
func (r *conflictResolver) others(v *store.View, nodeID string) func(id string) []*api.Node {
	return func(id string) (found []*api.Node) {
		for _, other := range r.lookup(id) {
			if o, ok := v.Nodes.Get(other); ok && other != nodeID && slices.Contains(identifiers(o), id) {
				found = append(found, o)
			}
		}
		return found
	}
}

// run reassigns contested addresses and keys. A waiting node gets an identifier when the holding node
// releases it, goes DOWN or is removed, and loses the identifier again when the holding node returns. This
// also resolves conflicts between two nodes whose Hellos were stored at the same time.
func (r *conflictResolver) run(ctx context.Context) error {
	feed := r.store.Watch(api.KindNode)
	defer feed.Close()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
		}
		dirty, all := feed.Take()
		if all {
			for n := range r.store.View().Nodes.All() {
				dirty = append(dirty, store.Dirty{ID: n.ID})
			}
		}
		for _, nodeID := range r.outdated(r.affected(dirty)) {
			if err := r.resolve(ctx, nodeID); err != nil {
				return err
			}
		}
	}
}

// affected updates the index for the changed nodes, and returns all nodes for which an address or key
// conflict may have started or ended.
func (r *conflictResolver) affected(dirty []store.Dirty) []string {
	for _, d := range dirty {
		r.index(d.ID)
	}
	nodes, seen := map[string]bool{}, map[string]bool{}
	for _, d := range dirty {
		old, _ := d.Old.(*api.Node)
		n, ok := r.store.Node(d.ID)
		if ok && n.Conflicts.Reported != (api.Tunnels{}) {
			nodes[d.ID] = true // The node that held the identifier may have gone away while this node's conflict was being stored.
		}
		has := identifiers(n)
		for _, id := range slices.Concat(has, identifiers(old)) {
			if seen[id] {
				continue
			}
			if sharing := r.lookup(id); len(sharing) > 1 || !slices.Contains(has, id) {
				seen[id] = true
				for _, nodeID := range sharing {
					nodes[nodeID] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// outdated returns the nodes that resolve would change. It looks up the holder of each identifier only once,
// because all nodes of a cluster may report the same address.
func (r *conflictResolver) outdated(nodeIDs []string) []string {
	v, holders := r.store.View(), map[string][]*api.Node{}
	return slices.DeleteFunc(nodeIDs, func(nodeID string) bool {
		n, _ := v.Nodes.Get(nodeID)
		next, _ := recheckTunnelConflicts(n, func(id string) []*api.Node {
			if holders[id] == nil {
				holders[id] = []*api.Node{holder(id, n, r.others(v, nodeID)(id))}
			}
			return holders[id]
		}, time.Now())
		return next == nil
	})
}

// resolve reevaluates a node's address and key conflicts with recheckTunnelConflicts, and stores the result.
func (r *conflictResolver) resolve(ctx context.Context, nodeID string) error {
	changed, conflict := false, ""
	err := r.store.Update(ctx, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(nodeID)
		n, conflict = recheckTunnelConflicts(n, r.others(&tx.View, nodeID), time.Now())
		if changed = n != nil; !changed {
			return nil
		}
		return tx.Put(n)
	})
	switch {
	case err != nil:
		return fmt.Errorf("check the addresses and keys of node %s: %w", nodeID, err)
	case changed && conflict != "":
		r.logConflict(nodeID, conflict)
	case changed:
		r.log.Info("node conflict resolved; the node now uses the addresses and keys that it reported", zap.String("node", nodeID))
	}
	return nil
}

func (r *conflictResolver) logConflict(nodeID, conflict string) {
	r.log.Warn("node reports an address or key that belongs to another node", zap.String("node", nodeID), zap.String("conflict", conflict))
}
