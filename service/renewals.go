package service

import (
	"maps"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// renewals has the times at which the leases of exclusive tasks end, on this manager's monotonic
// clock. They are not stored, and last for one leadership: a lease that a leader sees for the first
// time counts as just renewed, which outlasts whatever an earlier leader gave.
type renewals struct {
	mu   sync.Mutex
	ends map[string]time.Time // by task ID
}

// Renew renews the leases that tasks of a node have, and returns the IDs of these. Since the node
// asked, the caller must have committed an entry to raft's log: that proves that no other manager
// had begun to wait for their end.
func (o *Orchestrator) Renew(nodeID string, taskIDs []string) (renewed []string) {
	r := o.renewals.Load()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	v, now := o.store.View(), time.Now() // under the lock, or a plan could end a lease in between
	if n, ok := v.Nodes.Get(nodeID); !ok || n.Status.State == swarm.NodeStateDown {
		return nil // a node without an engine is DOWN, too, and its tasks have to move
	}
	for _, id := range taskIDs {
		t, ok := v.Tasks.Get(id)
		// A lease that has ended is never renewed: a plan may have seen that.
		if ok && t.Leased && t.NodeID == nodeID && r.endLocked(v, t, now).After(now) {
			r.ends[id] = now.Add(termsOf(v, t).Free)
			renewed = append(renewed, id)
		}
	}
	return renewed
}

// end returns when the lease of a task ends, unless it is renewed before.
func (r *renewals) end(v *store.View, t *api.Task) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.endLocked(v, t, time.Now())
}

func (r *renewals) endLocked(v *store.View, t *api.Task, now time.Time) time.Time {
	if _, ok := r.ends[t.ID]; !ok {
		if r.ends == nil {
			r.ends = map[string]time.Time{}
		}
		r.ends[t.ID] = now.Add(termsOf(v, t).Free)
	}
	return r.ends[t.ID]
}

// prune forgets tasks without a lease.
func (r *renewals) prune(v *store.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.ends, func(id string, _ time.Time) bool {
		t, ok := v.Tasks.Get(id)
		return !ok || !t.Leased
	})
}

func termsOf(v *store.View, t *api.Task) api.LeaseTerms {
	r, ok := v.Revisions.Get(t.Revision)
	if !ok { // the store is damaged; see planner.revision
		r = &api.Revision{}
	}
	return api.LeaseTermsOf(&r.Spec)
}
