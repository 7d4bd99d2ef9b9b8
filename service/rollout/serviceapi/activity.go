package serviceapi

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// addActivity adds the fields to an overview that distinguish an outage from a service that needs no running task.
func addActivity(c *control.Control, v *store.View, s *api.Service, o *api.ServiceOverview) {
	if s.Schedule != nil && o.Condition != api.Stopped {
		o.Schedule, _ = scheduleNote(c, v, s)
		if runs := s.Schedule.Runs; len(runs) > 0 && runs[len(runs)-1].Result == api.RunFailed && o.Condition == api.Healthy {
			o.Condition, o.Why = api.Warned, describeRun(api.RunSummary{Run: runs[len(runs)-1]})
		}
	}
	if starts := slices.Collect(maps.Values(periodicStarts(v, s))); len(starts) > 0 {
		o.Schedule = "next run at " + formatScheduleTime(slices.MinFunc(starts, time.Time.Compare).UTC().Truncate(time.Second))
	}
	p, has := problemOf(c, v, s, *o)
	if !has && s.JobStatus == nil && o.Running < o.Desired && health.MayStayExited(s.Spec) {
		p, has = health.ExitProblem(*o, observe(c, v, s))
	}
	if !has {
		o.Idle = idleState(v, s, *o)
		return
	}
	// The text of a restart backoff has the cause at its end, and a restarted task does not have the cause at all.
	if cause := restartCause(v, s); cause != "" && p.State != api.ServiceUpdatePaused && (o.Task != "" || o.Why == "") {
		p.Why = cause
	}
	if _, cause := health.StoredUpdate(s).Split(); cause != "" && p.State == api.ServiceUpdatePaused {
		p.Why = cause
	}
	o.Problem = &p
}

// idleState says why a service that has no problem runs no task. It returns "" if tasks run or are about to run.
func idleState(v *store.View, s *api.Service, o api.ServiceOverview) api.IdleState {
	switch {
	case o.Running > 0:
		return ""
	case o.Condition == api.Stopped:
		return api.IdleStopped
	case s.Schedule != nil && len(s.Schedule.AllOpen()) > 0:
		return ""
	case o.Schedule != "":
		return api.IdleBetweenRuns
	case o.Desired == 0 && s.Wake() != nil:
		return api.IdleAsleep
	}
	var state api.IdleState
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if !scheduler.Wanted(t) || t.OneOff != nil {
			continue
		}
		if t.Status.State != swarm.TaskStateComplete {
			return ""
		}
		state = api.IdleCompleted
	}
	return state
}

// restartCause returns the latest error of a task whose replacement has not become stable, or "".
func restartCause(v *store.View, s *api.Service) string {
	var last, replacement *api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		switch state := t.Status.State; {
		case t.OneOff != nil:
		case state == swarm.TaskStateFailed || state == swarm.TaskStateRejected:
			if last == nil || t.CreatedAt.After(last.CreatedAt) {
				last = t
			}
		case !scheduler.Wanted(t) || api.Terminal(state):
		case hasOwnProblem(taskHealth(v, t)):
			return ""
		case replacement == nil || t.CreatedAt.After(replacement.CreatedAt):
			replacement = t
		}
	}
	switch {
	case last == nil || last.Status.Err == "" || scheduler.Wanted(last) || replacement == nil || replacement.Failures == 0:
		return ""
	case replacement.Failures == 1:
		return last.Status.Err
	}
	return fmt.Sprintf("%s (%d failures in a row)", last.Status.Err, replacement.Failures)
}

// hasOwnProblem reports whether a task has another problem than the failure of the task that it replaces.
func hasOwnProblem(t health.Task) bool {
	return t.Unhealthy || t.DownNode != "" || t.Status.Err != "" && t.Reason.Code != api.ReasonBackoff && t.Reason.Code != api.ReasonPulling
}
