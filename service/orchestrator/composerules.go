package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// This file has the rules for the updates of services with api.ComposeLabel, apart from those for their ports.

// minHealthWait is the least time for which an update waits for a task whose health check has used up its retries.
const minHealthWait = time.Minute

// recordOldTasks stores in an update that has just begun what the running tasks show. They may have stopped by the time
// that the update needs to know it.
func (p *rolloutPlanner) recordOldTasks(filled []*slot) {
	if !api.HasComposeRules(p.service.Spec.Labels) || p.rollout.Kind != api.RolloutUpdate {
		return
	}
	var found *api.OldTasks
	for _, s := range filled {
		_, old := s.split(p.service.Revision)
		old = p.asItRan(old)
		if old == nil || !old.serves() {
			continue
		}
		if found == nil {
			found = &api.OldTasks{}
		}
		begun := old.CreatedAt
		if old.NotBefore.After(begun) {
			begun = old.NotBefore
		}
		found.Startup = max(found.Startup, min(old.Status.Timestamp.Sub(begun), api.FirstHealthWithin))
		found.Server = found.Server || health.RunsAsServer(swarm.Service{Spec: p.revision(old).Spec}, []swarm.Task{{Status: old.Status}}, p.now)
	}
	if found == nil {
		return
	}
	// A service that gives up its health check may have become a setup step.
	if container := p.service.Spec.TaskTemplate.ContainerSpec; container == nil || container.Healthcheck == nil {
		found.Server = false
	}
	r := *p.rollout
	r.OldTasks = found
	p.setRollout(r)
}

// mustKeepRunning reports whether an exit with 0 is a failure of a task, whatever its restart policy says.
func (p *serviceView) mustKeepRunning(t *task) bool {
	old := p.rollout.OldTasks
	return t.Revision == p.service.Revision && (health.MustKeepRunning(p.service.Spec) || old != nil && old.Server)
}

// awaitsHealth reports whether the task's health check has used up its retries, and its node lets it go on starting.
func (t *task) awaitsHealth() bool {
	return t.Status.State == swarm.TaskStateStarting && t.StatusReason().Code == api.ReasonNotHealthyYet
}

// staysUnhealthy reports whether an update has waited long enough for a new task's first health check to pass. The node
// would wait for api.FirstHealthWithin, but a version that worked must not be down for that long. So the update allows
// twice the time that the old tasks needed.
func (p *rolloutView) staysUnhealthy(t *task) bool {
	old := p.rollout.OldTasks
	if old == nil || !t.awaitsHealth() || p.service.Settings().StartTimeout > 0 {
		return false
	}
	end, waits := p.periodEnd(t.UpdatedAt, max(minHealthWait, 2*old.Startup))
	if waits {
		p.replanAt(end)
	}
	return !waits
}

// runsAlone reports whether a task must exit before its replacement starts, although the order is start-first by
// default. A task that listens on no port has no clients that would notice a gap, and may be a scheduler.
func (p *serviceView) runsAlone(t *task) bool {
	if p.service.Spec.Labels[api.DefaultOrderLabel] == "" {
		return false
	}
	// A paused update keeps a task that only waits for its sidecar.
	isUp := t.inUse() || p.paused() && t.Status.State == swarm.TaskStateRunning
	return !isUp || t.Listening != nil && t.Listening.NoPorts
}

// wouldStopAllAtOnce reports whether the default parallelism would stop all replicas before a new task has run. That
// default is meant for tasks that start first. Other services keep their last old task for the monitor period.
func (p *serviceView) wouldStopAllAtOnce(c swarm.UpdateConfig) (replicas uint64, ok bool) {
	mode := p.service.Spec.Mode.Replicated
	isDefault := c.Parallelism == api.ComposeParallelism && p.service.Spec.Labels[api.DefaultOrderLabel] != ""
	if !isDefault || mode == nil || mode.Replicas == nil || *mode.Replicas < 2 || *mode.Replicas > c.Parallelism {
		return 0, false
	}
	stopsFirst := c.Order == swarm.UpdateOrderStopFirst
	for _, s := range p.slots {
		_, old := s.split(p.service.Revision)
		stopsFirst = stopsFirst || old != nil && old.inUse() && p.runsAlone(old)
	}
	return *mode.Replicas, stopsFirst
}
