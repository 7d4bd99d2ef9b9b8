package health

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Observation is the state of a service at one moment.
type Observation struct {
	Service swarm.Service
	// Tasks holds the tasks that were created from the service's current spec.
	Tasks []swarm.Task
	// Down is the set of nodes that are down. The last reported state of the tasks on these nodes is outdated.
	Down map[string]bool
	// UpdateReason and TaskReasons are the machine-readable status reasons that the API returned with the
	// service and its tasks, if any. TaskReasons is keyed by task ID.
	UpdateReason *api.Reason
	TaskReasons  map[string]*api.Reason
	// Routes says why the service's routes do not serve, or is nil.
	Routes *api.RouteStatus
	// Rollouts holds the service's latest rollouts.
	Rollouts api.Rollouts

	// past is set if the status is that of an earlier rollout, so that the tasks say nothing about it; see Of.
	past bool
}

// NewObservation returns a snapshot of a service and of the tasks that use its current spec. The caller must
// fill in the field Down, the set of nodes that are down.
func NewObservation(service api.ServiceWithReason, tasks []api.TaskWithReason) Observation {
	o := Observation{Service: service.Service, UpdateReason: service.Reason, Routes: service.Route}
	o.Rollouts = service.Rollouts
	o.SetTasks(tasks)
	return o
}

// SetTasks replaces the tasks and their reasons.
func (o *Observation) SetTasks(tasks []api.TaskWithReason) {
	o.Tasks, o.TaskReasons = make([]swarm.Task, len(tasks)), map[string]*api.Reason{}
	for i, t := range tasks {
		o.Tasks[i] = t.Task
		if t.Reason != nil {
			o.TaskReasons[t.ID] = t.Reason
		}
	}
}

// Update returns the service's update.
func (o Observation) Update() Update { return NewUpdate(o.Service.UpdateStatus, o.UpdateReason) }

// Rollout returns the service's current rollout, or a zero value if there is none.
func (o Observation) Rollout() *api.Rollout { return o.Rollouts.Current() }

// Task returns the facts that determine the health of one of the service's tasks.
func (o Observation) Task(t swarm.Task) Task { return ListedTask(t, o.TaskReasons[t.ID]) }

// UnplaceableFor is how long to tolerate tasks that cannot be scheduled on any node. The old tasks that an
// update replaces may have to exit first, or a node may be about to come back.
const UnplaceableFor = 30 * time.Second

// LacksNode reports whether any of a service's tasks cannot start because no node accepts them. During an
// update, old tasks may be about to stop and free resources, so the result then comes from the update's
// status reason instead of from the tasks.
func LacksNode(o Observation) bool {
	if u := o.Update(); u.InProgress() {
		return u.Reason.NoNode != ""
	}
	return slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return o.Task(t).LacksNode() })
}

// Since returns the time at which a condition became true, or the zero time if the condition is false.
func Since(before time.Time, so bool, now time.Time) time.Time {
	switch {
	case !so:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}
