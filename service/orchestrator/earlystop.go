package orchestrator

import (
	"maps"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// A deployment updates a database before its worker. If the worker's only task will stop first anyway, it stops early: at
// the moment when the database could stop. Its slot gets a standby task of the same revision, which is prepared but does not
// run while the deployment's announcement lasts. Announcements are only in memory, so nothing has to be undone: however a
// deployment or a leader ends, the standby task starts.

// announcement says that a deployment is going to replace the tasks of a service.
type announcement struct {
	next    *swarm.ServiceSpec
	rollout string // the ID of the service's last rollout before the deployment's update

	// Only the orchestrator's goroutine uses the remaining fields. isDue is set once a dependency waits for the service.
	isDue bool
	earlyStop
}

// earlyStop is the result of stopping a task early.
type earlyStop struct {
	stopped *api.Task // the task as it was while it ran
	standby string    // the ID of the task that has taken its place
}

// announcements holds the announcements by service ID.
type announcements struct {
	mu      sync.Mutex
	all     map[string]*announcement
	changed notify.Chan
}

// AnnounceUpdate tells the orchestrator that a deployment is going to give a service new tasks with the spec next, after it has
// updated the service's dependencies. The caller must call withdraw when the update has ended, or will not happen.
func (o *Orchestrator) AnnounceUpdate(serviceID string, next *swarm.ServiceSpec) (withdraw func()) {
	a := &announcement{next: next}
	if s, ok := o.store.View().Services.Get(serviceID); ok {
		a.rollout = s.Rollout().ID
	}
	o.announced.edit(func(all map[string]*announcement) { all[serviceID] = a })
	return func() {
		o.announced.edit(func(all map[string]*announcement) {
			if all[serviceID] == a {
				delete(all, serviceID)
			}
		})
	}
}

func (l *announcements) edit(change func(map[string]*announcement)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.all)
	l.changed.Notify()
}

func (l *announcements) snapshot() map[string]*announcement {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.all)
}

// applyAnnouncements replaces the announcements, and marks the services of the withdrawn ones to be planned.
func (t *leaderState) applyAnnouncements(all map[string]*announcement) {
	for id, a := range t.announced {
		if all[id] != a {
			t.dirty[id] = true
		}
	}
	t.announced = all
}

// taskToStop returns the ID of the service's only task if that task may stop early, or "". The receiver may be nil.
func (a *announcement) taskToStop(v *store.View, s *api.Service) string {
	if a == nil || s.Rollout().ID != a.rollout || s.Rollout().Phase == api.RolloutPending || s.Rollout().InProgress() {
		return ""
	}
	var only *api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff != nil || !scheduler.Wanted(t) {
			continue
		}
		if only != nil {
			return ""
		}
		only = t
	}
	if only == nil || s.Hold != nil || !isHealthy(only) || !stoporder.StopsEarly(&s.Spec, a.next, only.Listening) {
		return ""
	}
	return only.ID
}

// stopEarly replaces the task that a dependency waits for by a standby task.
func (p *movePlanner) stopEarly() {
	if p.dueTask == "" {
		return
	}
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.ID != p.dueTask || !p.takeTurn(t) {
				continue
			}
			t.stop()
			standby := p.createReplacement(s, t)
			standby.Passed = true // The update then keeps the task until its own new task is prepared; see worthKeeping.
			p.early = earlyStop{stopped: t.before, standby: standby.ID}
		}
	}
}

// standsBy reports whether a task waits for the announced update of its service, or for that update to prepare a new task.
func (p *serviceView) standsBy(t *task) bool {
	if t.ID != p.early.standby {
		return false
	}
	isUpdating := p.rollout.Kind == api.RolloutUpdate && p.rollout.Unfinished() && !p.paused()
	return p.rollout.ID == p.announcedAfter || isUpdating && t.Revision != p.service.Revision
}

// asItRan returns the task that was stopped early in place of its standby task, and any other task unchanged.
func (p *serviceView) asItRan(t *task) *task {
	if t != nil && t.ID == p.early.standby {
		return &task{Task: p.early.stopped}
	}
	return t
}
