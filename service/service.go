// Package service turns services into tasks: it creates, places, restarts, updates and
// removes them. It runs only on the leader.
//
// plan decides: it is a pure function of one service and its tasks. The loop around it
// receives changes from the store's feed, plans the services that are affected,
// allocates addresses and nodes, and commits. Its memory is rebuilt from the store when
// this manager becomes leader.
package service

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// Config is what an Orchestrator needs.
type Config struct {
	Store *store.Store
	// Planned, if set, is called after each round with the time that it took.
	Planned func(time.Duration)
	// MayReturn, if set, returns why a service must not return to its previous spec by itself.
	MayReturn func(v *store.View, s *api.Service) error
	// OnRollback, if set, is called in the transaction of each automatic rollback.
	OnRollback func(tx *store.Tx, was, is *api.Service) error
	// Recovered is set if the state comes from a backup or a recovery without a quorum, and so may
	// lack leases of exclusive tasks that the former managers gave.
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
	atOnce     int // see input

	renewals  atomic.Pointer[renewals] // of the present leadership; nil without one
	recovered time.Time                // when this manager replaced the former ones; zero if it did not
}

// New returns an Orchestrator; Run does the work.
func New(c Config) *Orchestrator {
	if c.Planned == nil {
		c.Planned = func(time.Duration) {}
	}
	o := &Orchestrator{store: c.Store, planned: c.Planned, mayReturn: c.MayReturn, onRollback: c.OnRollback, log: c.Log.Named("service"), atOnce: maxOpenedAtOnce}
	if c.Recovered {
		o.recovered = time.Now()
	}
	return o
}

// retryDelay is the pause after a failed commit. The store could not write at all, so
// retrying sooner would only add load.
const retryDelay = time.Second

// maxSleep is the longest time between two looks at the clock while something is to be
// done later: a timer does not notice that the clock was set.
const maxSleep = time.Minute

// Run works until ctx ends, which is when this manager stops leading. It may be called
// again. If nothing has to change, a new leader changes nothing.
func (o *Orchestrator) Run(ctx context.Context) error {
	feed := o.store.Watch(api.KindCluster, api.KindNode, api.KindService, api.KindTask, api.KindNetwork, api.KindContainerAttachment, api.KindVolume)
	defer feed.Close()
	timer := time.NewTimer(0)
	defer timer.Stop()

	t := newLeaderState(o.store, o.log)
	t.mayReturn, t.onRollback = o.mayReturn, o.onRollback
	t.atOnce, t.recovered = o.atOnce, o.recovered
	o.renewals.Store(t.renewals)
	defer o.renewals.Store(nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		case <-timer.C:
		}
		view, dirty, all := feed.TakeView() // not a newer view: the leader's state has to match it
		if all {
			t.rebuild(view)
		} else {
			t.applyChanges(view, dirty)
		}
		start := time.Now()
		t.round(ctx, view, start)
		o.planned(time.Since(start))
		timer.Stop()
		if at, ok := t.delayQueue.first(); ok {
			timer.Reset(min(time.Until(at), maxSleep))
		}
	}
}
