package task

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// networks tracks when the engine's networks must be synced with the networks in the desired state. A single
// sync may run too early. For example, a container may still be attached to a network that should be removed,
// or a container that is being created from an older state may recreate its network. Every change that may
// affect the result therefore schedules another sync, even while a sync is in progress.
type networks struct {
	due     bool
	busy    bool
	tries   int       // number of consecutive network syncs that did not finish all work
	retryAt time.Time // when to sync the networks again even without a change; zero if no work is left
}

// wake schedules a network sync once the retry delay has passed.
func (n *networks) wake(now time.Time) {
	if !n.retryAt.IsZero() && !now.Before(n.retryAt) {
		n.due, n.retryAt = true, time.Time{}
	}
}

// synced records the result of a network sync, and schedules a retry if work is left.
func (n *networks) synced(r syncing, now time.Time) {
	n.busy = false
	if !r.inUse && r.err == nil {
		n.tries, n.retryAt = 0, time.Time{}
		return
	}
	n.retryAt = now.Add(reconcile.Delay(retryMin, retryMax, n.tries))
	n.tries++
}

// syncNetworks updates the engine's networks to match the desired state, if a sync is due.
func (l *loop) syncNetworks() {
	if !l.networks.due || l.networks.busy || !l.up || !l.listed || !l.confirmed {
		return
	}
	l.networks.due, l.networks.busy = false, true
	l.actions.Go(func() {
		var r syncing
		r.inUse, r.err = l.cfg.Executor.SyncNetworks(l.ctx, l.statusStore.wanted)
		l.inbox.put(func(m *messages) { m.synced = append(m.synced, r) })
	})
}
