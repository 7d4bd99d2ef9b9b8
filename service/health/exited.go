package health

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// longestStep is the longest time after which a task that exits with 0 still counts as a step that has done its work.
const longestStep = time.Minute

// MayStayExited reports whether the restart policy of a service can leave an exited task without a replacement.
func MayStayExited(spec swarm.ServiceSpec) bool {
	p := spec.TaskTemplate.RestartPolicy
	if p == nil {
		return false
	}
	limited := p.MaxAttempts != nil && *p.MaxAttempts > 0
	return limited || p.Condition == swarm.RestartPolicyConditionNone || p.Condition == swarm.RestartPolicyConditionOnFailure
}

// NeedsRestart returns why a service needs new tasks that the cluster will not create automatically, or "" if it does not.
// That is the case if a task has failed and is not replaced, or if a server has exited. A short step that has
// completed has done its work. The service must not be a job: see JobFailed.
func NeedsRestart(o Observation) string {
	type slot struct {
		number int
		node   string
	}
	latest := map[slot]swarm.Task{}
	for _, t := range o.Tasks {
		s := slot{number: t.Slot}
		if api.Global(o.Service.Spec.Mode) {
			s.node = t.NodeID
		}
		if had, ok := latest[s]; t.Labels[api.OneOffLabel] == "" && (!ok || t.CreatedAt.After(had.CreatedAt)) {
			latest[s] = t
		}
	}
	why, fine := "", 0
	for _, t := range latest {
		switch state := t.Status.State; {
		case t.DesiredState == swarm.TaskStateRemove || state == swarm.TaskStateShutdown:
		case state == swarm.TaskStateFailed || state == swarm.TaskStateRejected:
			why = "a task has failed and is not restarted"
		case state == swarm.TaskStateComplete && wasMeantToRun(o.Service.Spec, t) && why == "":
			why = "a task has exited and is not restarted"
		default:
			fine++
		}
	}
	// The exited tasks of a service that has enough others belong to slots that were scaled away.
	if mode := o.Service.Spec.Mode; mode.Replicated != nil && fine >= api.Replicas(mode) {
		return ""
	}
	return why
}

// wasMeantToRun reports whether a completed task was probably meant to keep running. A spec does not say so.
func wasMeantToRun(spec swarm.ServiceSpec, t swarm.Task) bool {
	return IsServer(spec) || t.Status.Timestamp.Sub(t.CreatedAt) > longestStep
}

// CompletedAt returns when the newest task of a service has exited with 0. ok is false if that task has not completed, or
// if another task still runs or waits.
func CompletedAt(o Observation) (at time.Time, ok bool) {
	var newest swarm.Task
	for _, t := range o.Tasks {
		switch {
		case t.Labels[api.OneOffLabel] != "":
		case !api.Terminal(t.Status.State):
			return at, false
		case newest.ID == "" || t.CreatedAt.After(newest.CreatedAt):
			newest = t
		}
	}
	return newest.Status.Timestamp, newest.Status.State == swarm.TaskStateComplete
}
