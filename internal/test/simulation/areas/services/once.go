package services

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// checkExclusive checks that no container of an exclusive service runs beside a task that has just started. A removed
// service with the same name counts as the same service.
func (a *area) checkExclusive(r *play.Run, t *task) {
	if api.HasExclusiveLabel(t.spec) {
		r.Reach("checked: an exclusive task started")
	}
	rivals := a.tasksWhere(func(o *task) bool {
		return o != t && o.runs() && o.spec.Name == t.spec.Name && (api.HasExclusiveLabel(o.spec) || api.HasExclusiveLabel(t.spec))
	})
	for _, o := range rivals {
		_, isMember := a.state.Nodes.Get(o.NodeID)
		switch {
		case !api.NeedsLease(o.spec) && !isMember:
			// A task from before the label has no lease. The user who removed its node has said that the host is off.
		case !o.host.EnforcesLeases():
		case r.Facts.HeldSince(o.started, play.Fact{Kind: play.StateReplaced}):
		default:
			r.Violationf("exclusive", "%s started on %s while %s still ran on %s", t, t.host.Name, o, o.host.Name)
		}
	}
}

// checkJobStart checks that the task of a job that is about to start repeats no work.
func (a *area) checkJobStart(r *play.Run, t *task) {
	r.Reach("checked: a job's task started")
	// A restore gives the node of a manager, with its tasks, to another machine. The manual says that jobs can then run again.
	if !t.started.IsZero() && !r.Facts.HeldSince(t.started, play.Fact{Kind: play.StateReplaced}) {
		r.Violationf("jobs", "the container of %s was started a second time", t)
	}
	policy := t.spec.TaskTemplate.RestartPolicy
	atMostOnce := policy != nil && policy.Condition == swarm.RestartPolicyConditionNone
	for _, o := range a.others(t) {
		sameRun := o.Iteration != nil && *o.Iteration == *t.Iteration
		if !sameRun || o.started.IsZero() || r.Facts.HeldSince(o.CreatedAt, play.Fact{Kind: play.StateReplaced}) || a.wasEvicted(r, o) {
			continue
		}
		hasCompleted := !o.exited.IsZero() && o.exitCode == 0 && o.signaled.IsZero()
		switch {
		case atMostOnce:
			r.Violationf("jobs", "%s repeats the work of %s, although the restart condition is none", t, o)
		case disturbedSince(r, o.CreatedAt.Add(-gossipMemory)) && o.Status.State != swarm.TaskStateComplete:
			// The leader cannot know how the task on a lost node ends.
		case hasCompleted && (o.toldToStop.IsZero() || o.Status.Timestamp.Before(t.CreatedAt)):
			r.Violationf("jobs", "%s repeats the work of %s, which has completed", t, o)
		case o.runs() && !disturbedSince(r, o.CreatedAt.Add(-gossipMemory)):
			r.Violationf("jobs", "%s started while %s still did the same work", t, o)
		}
	}
}

// wasEvicted reports whether a user has taken the node or the volume of a job's task away, or has stopped the job.
func (a *area) wasEvicted(r *play.Run, t *task) bool {
	_, isMember := a.state.Nodes.Get(t.NodeID)
	return t.stopAllowed || !isMember || isRetired(r, t.host)
}

// mayInterruptJob reports whether a user has asked for something that stops the task of a job.
func (a *area) mayInterruptJob(r *play.Run, t *task) bool {
	s, exists := a.state.Services.Get(t.ServiceID)
	n, isMember := a.state.Nodes.Get(t.NodeID)
	if !exists || !isMember {
		return true
	}
	mustLeave := n.Spec.Availability == swarm.NodeAvailabilityDrain || !play.MeetsConstraints(n, t.spec) || n.HasLeft()
	return mustLeave || s.Settings().Stopped || a.volumeNeedsStop(t) || stopWasDeclared(r, t)
}

// dueTime is a time at which the schedule of a service is due.
type dueTime struct {
	serviceID string
	unixNanos int64
}

// checkSchedules checks that no scheduled time starts two runs.
func (a *area) checkSchedules(r *play.Run) {
	for s := range a.state.Services.All() {
		for _, run := range s.Schedule.AllOpen() {
			due := dueTime{s.ID, run.Due.UnixNano()}
			first, known := a.runs[due]
			switch {
			case run.Due.IsZero():
			case !known:
				a.runs[due] = run.Iteration
			case first != run.Iteration && !r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.StateReplaced}):
				r.Violationf("jobs", "runs %d and %d of %s were both started for %s", first, run.Iteration, s.Spec.Name, run.Due.Format(time.TimeOnly))
				a.runs[due] = run.Iteration
			}
		}
	}
}
