// Package services is the area of the simulation that creates, updates, scales and drains services. It has the checkers
// "serving", "traffic", "exclusive", "jobs", "wake" and "success", and decides whether all services have converged.
package services

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const areaName = "services"

// area is the state of this area in one story.
type area struct {
	// serial makes the values of variables, secrets and configs unique.
	serial atomic.Int64

	mu sync.Mutex
	history
	cutOff map[*world.Host]time.Time // when a host was last cut off from another host
	runs   map[dueTime]uint64        // the number of the run that each scheduled time has started
}

// New returns the area for one story.
func New() play.Area {
	a := &area{cutOff: map[*world.Host]time.Time{}, runs: map[dueTime]uint64{}}
	a.history = history{
		state:       store.New().View(),
		tasks:       map[string]*task{},
		services:    map[string]*service{},
		nodeChanged: map[string]time.Time{},
	}
	return play.Area{
		Name:    areaName,
		Actions: slices.Concat(a.createActions(), a.updateActions(), a.featureActions(), a.nodeActions(), a.clientActions()),
		Begin:   begin,
		Watch:   a.watch,
		Started: func(r *play.Run) {
			r.Go(func(ctx context.Context) { a.watchLinks(ctx, r) })
			r.Go(func(ctx context.Context) { a.watchHungEngines(ctx, r) })
			r.Go(func(ctx context.Context) { browse(ctx, r) })
		},
		Settled: a.settled,
	}
}

func (a *area) watch(r *play.Run) {
	r.Hooks.Commit = append(r.Hooks.Commit, func(context.Context, *world.Host, *store.View) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.update(r)
		a.checkSchedules(r)
	})
	r.Hooks.Engine = append(r.Hooks.Engine, func(h *world.Host, event engine.Event) {
		if id := event.Container.Labels[play.TaskLabel]; id != "" && event.Kind != engine.Wrote {
			a.containerChanged(r, h, id, event)
		}
	})
}

// update brings the history up to date, and evaluates the leader's new decisions to stop tasks.
func (a *area) update(r *play.Run) {
	for _, t := range a.observe(r.State()) {
		switch {
		case t.host == nil:
			t.stopAllowed = true
		case t.RunsOnce():
			t.stopAllowed = a.mayInterruptJob(r, t)
		default:
			t.stopAllowed = a.mayStop(r, t)
		}
	}
}

func (a *area) containerChanged(r *play.Run, h *world.Host, taskID string, event engine.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(r) // A node can act on a commit before the commit hooks run.
	t := a.tasks[taskID]
	if t == nil {
		return
	}
	if event.Kind == engine.Started && t.Iteration != nil {
		a.checkJobStart(r, t)
	}
	// The copy of a container on a cloned host is not the task's container.
	if t.host != nil && t.host != h && event.Kind != engine.Started {
		return
	}
	a.observeContainer(t, h, event)
	switch {
	case event.Kind == engine.Started && t.OneOff == nil:
		a.checkExclusive(r, t)
	case event.Kind == engine.StopRequested:
		a.checkStop(r, t, event.Container)
	}
}
