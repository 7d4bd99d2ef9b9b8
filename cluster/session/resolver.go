package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// conflictResolver finds the nodes that share an identifier, see setTunnels, and decides again when one of
// them changes: a node sends its Hello only once.
type conflictResolver struct {
	store *store.Store
	log   *zap.Logger

	mu     sync.Mutex
	nodes  map[string][]string // node IDs by identifier
	ofNode map[string][]string // identifiers by node ID
}

func newConflictResolver(s *store.Store, log *zap.Logger) *conflictResolver {
	r := &conflictResolver{store: s, log: log, nodes: map[string][]string{}, ofNode: map[string][]string{}}
	for n := range s.View().Nodes.All() {
		r.index(n.ID)
	}
	return r
}

// index records the identifiers that a node has in the store now.
func (r *conflictResolver) index(nodeID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, _ := r.store.Node(nodeID) // under the lock, or an older state could replace a newer one
	ids := identifiers(n)
	if slices.Equal(ids, r.ofNode[nodeID]) {
		return
	}
	for _, id := range r.ofNode[nodeID] {
		if r.nodes[id] = slices.DeleteFunc(r.nodes[id], func(o string) bool { return o == nodeID }); len(r.nodes[id]) == 0 {
			delete(r.nodes, id)
		}
	}
	for _, id := range ids {
		r.nodes[id] = append(r.nodes[id], nodeID)
	}
	if r.ofNode[nodeID] = ids; len(ids) == 0 {
		delete(r.ofNode, nodeID)
	}
}

func (r *conflictResolver) lookup(id string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.nodes[id])
}

// others returns a function that finds the nodes with an identifier in a view, apart from one.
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

// run gives a node what it waits for when the holder gives that up, is DOWN or was removed, and takes it away
// when the holder is back. That also decides between two nodes whose Hellos were written at the same time.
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

// affected indexes changed nodes, and returns all nodes whose conflicts may have begun or ended.
func (r *conflictResolver) affected(dirty []store.Dirty) []string {
	for _, d := range dirty {
		r.index(d.ID)
	}
	nodes, seen := map[string]bool{}, map[string]bool{}
	for _, d := range dirty {
		old, _ := d.Old.(*api.Node)
		n, ok := r.store.Node(d.ID)
		if ok && n.Conflicts.Reported != (api.Tunnels{}) {
			nodes[d.ID] = true // the holder may have gone while the refusal was written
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

// outdated returns the nodes that resolve would change. It looks for each holder once: all nodes of a cluster
// may report one address.
func (r *conflictResolver) outdated(nodeIDs []string) []string {
	v, holders := r.store.View(), map[string][]*api.Node{}
	return slices.DeleteFunc(nodeIDs, func(nodeID string) bool {
		n, _ := v.Nodes.Get(nodeID)
		next, _ := decideAgain(n, func(id string) []*api.Node {
			if holders[id] == nil {
				holders[id] = []*api.Node{holder(id, n, r.others(v, nodeID)(id))}
			}
			return holders[id]
		}, time.Now())
		return next == nil
	})
}

// resolve stores the result of decideAgain.
func (r *conflictResolver) resolve(ctx context.Context, nodeID string) error {
	changed, conflict := false, ""
	err := r.store.Update(ctx, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(nodeID)
		n, conflict = decideAgain(n, r.others(&tx.View, nodeID), time.Now())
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
		r.log.Info("node has the addresses and keys that it reported", zap.String("node", nodeID))
	}
	return nil
}

func (r *conflictResolver) logConflict(nodeID, conflict string) {
	r.log.Warn("node reports an address or key of another node", zap.String("node", nodeID), zap.String("conflict", conflict))
}
