package orchestrator

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Rehearsal runs the orchestrator's rounds on a fork of the store, at times that its caller chooses. It plans only the
// services that later changes of the fork concern.
type Rehearsal struct {
	leader *leaderState
	feed   *store.Feed
	silent string
}

// NewRehearsal returns a Rehearsal in which one node renews its leases for the last time at lostAt. The leases of all
// other nodes never expire.
func NewRehearsal(fork *store.Store, lostNodeID string, lostAt time.Time) *Rehearsal {
	r := &Rehearsal{
		leader: newLeaderState(fork, zap.NewNop()),
		feed:   fork.Watch(api.KindNode, api.KindService, api.KindTask, api.KindNetwork, api.KindVolume),
		silent: lostNodeID,
	}
	v, _, _ := r.feed.TakeView()
	r.leader.rebuild(v)
	clear(r.leader.dirty)
	for t := range v.Tasks.All() {
		r.noteLease(v, t, lostAt)
	}
	return r
}

// Round plans and stores what has to change. It returns when to plan again if nothing changes, or the zero time.
func (r *Rehearsal) Round(ctx context.Context, now time.Time) (wake time.Time) {
	v, dirty, _ := r.feed.TakeView()
	r.leader.applyChanges(v, dirty)
	for _, d := range dirty {
		if t, ok := v.Tasks.Get(d.ID); ok {
			r.noteLease(v, t, now)
		}
	}
	r.leader.round(ctx, v, now)
	wake, _ = r.leader.delayQueue.first()
	return wake
}

// noteLease sets the end of a lease that has none yet, so that no plan reads the real clock for it.
func (r *Rehearsal) noteLease(v *store.View, t *api.Task, renewed time.Time) {
	if !t.Leased {
		return
	}
	if t.NodeID != r.silent {
		renewed = renewed.AddDate(1, 0, 0)
	}
	r.leader.renewals.endLocked(v, t, renewed) // No other goroutine uses the renewals of a rehearsal.
}
