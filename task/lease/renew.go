package lease

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// renewal holds the terms of a lease and the time of its next renewal.
type renewal struct {
	terms api.LeaseTerms
	due   time.Duration // on the Machine's clock
}

// attempts is how many times per renewal interval a refused lease renewal is retried.
const attempts = 4

// renew asks the leader to renew all leases in one request whenever the earliest renewal is due.
func (k *Keeper) renew(ctx context.Context, changed func(taskID string)) {
	for {
		// A lease's duration counts from before the request is sent, regardless of how long the round trip takes.
		asked := k.machine.Now()
		taskIDs, first := k.toRenew()
		var later <-chan time.Time
		switch {
		case len(taskIDs) == 0:
		case first > asked:
			later = time.After(first - asked)
		default:
			renewed, err := k.cfg.Renew(ctx, taskIDs)
			if err != nil {
				return
			}
			for _, id := range taskIDs {
				if k.answered(id, asked, slices.Contains(renewed, id)) {
					k.granted.Notify()
					changed(id)
				}
			}
			continue
		}
		select {
		case <-later:
		case <-k.asked:
		case <-ctx.Done():
			return
		}
	}
}

// toRenew returns the IDs of the tasks that need a lease, and the time at which the earliest renewal is due.
func (k *Keeper) toRenew() (taskIDs []string, first time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, r := range k.wanted {
		if taskIDs == nil || r.due < first {
			first = r.due
		}
		taskIDs = append(taskIDs, id)
	}
	return taskIDs, first
}

// answered records the leader's response to the renewal of a task's lease, and reports whether the task has
// just received its first lease.
func (k *Keeper) answered(taskID string, asked time.Duration, renewed bool) (first bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r, was, now := k.wanted[taskID], k.state(taskID), k.machine.Now()
	if r == nil {
		return false
	}
	r.due = now + r.terms.Renew/attempts
	// Do not start a task with a first lease if more than half of the lease passed while the request was in flight.
	if !renewed || was == Lapsed || was == None && now-asked > r.terms.Stop/2 {
		return false
	}
	l := k.leases[taskID]
	l.Stop, l.Kill = asked+r.terms.Stop, asked+r.terms.Kill
	if err := k.put(taskID, l); err != nil {
		k.log.Error("cannot renew the lease of an exclusive task", zap.String("task", taskID), zap.Error(err))
		return false
	}
	r.due = asked + r.terms.Renew
	return was == None
}
