// Package orchestrator turns services into tasks: it creates, schedules, restarts,
// updates and removes tasks. It runs only on the leader.
//
// The function plan makes the decisions, and is a pure function of one service and its tasks. The loop around
// it receives changes from the store's feed, plans the affected services, allocates IP addresses and nodes,
// and commits the result. Its in-memory state is rebuilt from the store when this manager becomes the leader.
package orchestrator

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Config holds the dependencies of an Orchestrator.
type Config struct {
	Store *store.Store
	// Planned, if set, is called after each orchestration round with the round's duration.
	Planned func(time.Duration)
	// MayReturn, if set, returns an error if a service must not be rolled back to its previous spec automatically.
	MayReturn func(v *store.View, s *api.Service) error
	// OnRollback, if set, is called in the transaction of each automatic rollback.
	OnRollback func(tx *store.Tx, was, is *api.Service) error
	// Dependencies, if set, returns the depends_on entries of a stack's services, by the service's name.
	Dependencies func(v *store.View, stack string) map[string][]api.Dependency
	// Recovered is true if the cluster state comes from a backup or from a recovery without a quorum. Such a
	// state may be missing leases that the former managers granted to exclusive tasks.
	Recovered bool
	Log       *zap.Logger
}

// Orchestrator creates, updates and removes tasks as the services require.
type Orchestrator struct {
	store      *store.Store
	planned    func(time.Duration)
	mayReturn  func(v *store.View, s *api.Service) error
	onRollback func(tx *store.Tx, was, is *api.Service) error
	log        *zap.Logger
	atOnce     int // atOnce is the maximum number of replica slots that one plan may open. See input.atOnce.

	dependencies func(v *store.View, stack string) map[string][]api.Dependency
	announced    announcements

	renewals atomic.Pointer[renewals] // the lease renewals while this manager is the leader; nil otherwise
	// when this manager replaced the former managers in a recovery; zero if there was no recovery
	recovered time.Time
}

// New returns an Orchestrator. It does nothing until Run is called.
func New(c Config) *Orchestrator {
	if c.Planned == nil {
		c.Planned = func(time.Duration) {}
	}
	o := &Orchestrator{store: c.Store, planned: c.Planned, mayReturn: c.MayReturn, onRollback: c.OnRollback, log: c.Log.Named("service"), atOnce: maxOpenedAtOnce}
	o.dependencies = c.Dependencies
	o.announced.all, o.announced.changed = map[string]*announcement{}, notify.NewChan()
	if c.Recovered {
		o.recovered = time.Now()
	}
	return o
}

// retryDelay is the delay after a failed commit. The store could not write at all, so retrying sooner would
// only add load.
const retryDelay = time.Second

// maxSleep is the longest time that the orchestrator sleeps while work is scheduled for later. The limit is
// needed because timers do not notice changes of the wall clock.
const maxSleep = time.Minute

// Run orchestrates services until ctx is canceled, which happens when this manager stops being the leader. It
// may be called again afterwards. A new leader changes nothing unless something needs to change.
func (o *Orchestrator) Run(ctx context.Context) error {
	feed := o.store.Watch(api.KindCluster, api.KindNode, api.KindService, api.KindTask, api.KindNetwork, api.KindContainerAttachment, api.KindVolume)
	defer feed.Close()
	timer := time.NewTimer(0)
	defer timer.Stop()

	t := newLeaderState(o.store, o.log)
	t.mayReturn, t.onRollback = o.mayReturn, o.onRollback
	t.dependencies = o.dependencies
	t.atOnce, t.recovered = o.atOnce, o.recovered
	o.renewals.Store(t.renewals)
	defer o.renewals.Store(nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		case <-timer.C:
		case <-o.announced.changed:
		}
		// Use the store's read-only snapshot (View) that was taken together with this batch of changes, and
		// not a newer snapshot, because the leader's in-memory state must match the snapshot.
		view, dirty, all := feed.TakeView()
		if all {
			t.rebuild(view)
		} else {
			t.applyChanges(view, dirty)
		}
		t.applyAnnouncements(o.announced.snapshot())
		start := time.Now()
		t.round(ctx, view, start)
		o.planned(time.Since(start))
		timer.Stop()
		if at, ok := t.delayQueue.first(); ok {
			timer.Reset(min(time.Until(at), maxSleep))
		}
	}
}
