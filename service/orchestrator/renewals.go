package orchestrator

import (
	"maps"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// renewals holds the times at which the leases of tasks expire, on this manager's monotonic clock.
// The times are kept only in memory and only while this manager is the leader. A new leader treats a lease
// that it sees for the first time as just renewed, so the lease lasts longer than any renewal granted by an
// earlier leader.
type renewals struct {
	mu   sync.Mutex
	ends map[string]time.Time // by task ID
}

// Renew renews the leases of a node's tasks and returns the IDs of the tasks whose leases were renewed. The
// caller must have committed a raft log entry after receiving the node's request. That commit proves that no
// other manager had become leader and started waiting for the leases to expire.
func (o *Orchestrator) Renew(nodeID string, taskIDs []string) (renewed []string) {
	r := o.renewals.Load()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// read under the lock, or the planner could treat a lease as expired between this read and the renewal
	v, now := o.store.View(), time.Now()
	n, ok := v.Nodes.Get(nodeID)
	if !ok {
		return nil
	}
	for _, id := range taskIDs {
		t, ok := v.Tasks.Get(id)
		// An expired lease is never renewed, because the planner may already have acted on the expiry.
		if ok && t.Leased && t.NodeID == nodeID && mayRenew(v, n, t) && r.endLocked(v, t, now).After(now) {
			r.ends[id] = now.Add(termsOf(v, t).Free)
			renewed = append(renewed, id)
		}
	}
	return renewed
}

// mayRenew reports whether the state of a task's node allows a renewal. Only the end of its lease can stop a task on a
// node without an engine, so such a task keeps the lease until it must stop, or a replacement is prepared.
func mayRenew(v *store.View, n *api.Node, t *api.Task) bool {
	if n.Status.State != swarm.NodeStateDown {
		return true
	}
	if !n.HasLiveTask(t.ID) || t.ForNode().DesiredState != swarm.TaskStateRunning {
		return false
	}
	for next := range v.Tasks.By(store.ByService, t.ServiceID) {
		isPrepared := next.Status.State == swarm.TaskStateReady && !next.HasUnpreparedSidecar()
		if isPrepared && next.Slot == t.Slot && next.NodeID != n.ID && next.OneOff == nil && scheduler.Wanted(next) {
			return false
		}
	}
	return true
}

// end returns the time at which the lease of a task expires unless it is renewed.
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

// prune removes the expiry times of tasks that no longer hold a lease.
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
	if !ok { // a revision is missing only if the store is corrupted; see planner.revision
		r = &api.Revision{}
	}
	return api.LeaseTermsOf(&r.Spec)
}
