package health

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Task holds the facts from which the health of a task is determined. StoredTask and ListedTask create it.
type Task struct {
	Status swarm.TaskStatus
	Reason api.Reason
	// Wanted is set unless the task is being stopped or has been replaced.
	Wanted  bool
	HasNode bool
	// DownNode is the name of the task's node if that node is down.
	DownNode  string
	Unhealthy bool
	// Failures counts the consecutive failures in the task's slot before this task.
	Failures int
}

// StoredTask describes a task as the managers store it.
func StoredTask(t *api.Task) Task {
	return Task{
		Status:    t.Status,
		Reason:    t.StatusReason(),
		Wanted:    !ended(t.DesiredState),
		HasNode:   t.NodeID != "",
		Unhealthy: t.Unhealthy,
		Failures:  int(t.Failures),
	}
}

// ListedTask returns the facts that determine a task's health, given the task as API clients see it. reason
// is the machine-readable status reason that the API returned with the task, or nil.
func ListedTask(t swarm.Task, reason *api.Reason) Task {
	r := api.TaskStatusReason(t.Status, reason)
	return Task{
		Status: t.Status,
		Reason: r,
		Wanted: t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove,
		// A task of a global service has a node ID even while it is pending because that node has no free resources.
		HasNode:  t.NodeID != "" && t.Status.State != swarm.TaskStatePending,
		Failures: r.Failures,
	}
}

// OfTask returns the condition of a task.
func OfTask(t Task) Verdict {
	s := t.Status
	switch {
	case t.Reason.Code == api.ReasonStaysOnNode, t.Reason.Code == api.ReasonWaitsForGroup:
		return Verdict{api.Waiting, s.Err}
	case s.State == swarm.TaskStateRunning:
		return ofRunning(t)
	case s.State == swarm.TaskStateComplete:
		return Verdict{Condition: api.Healthy}
	case !t.Wanted && (s.State == swarm.TaskStateShutdown || s.State == swarm.TaskStateRemove):
		return Verdict{api.Stopped, s.Err}
	case api.Terminal(s.State):
		return Verdict{api.Failing, cmp.Or(s.Err, s.Message)}
	case t.waitsForOldTask(), t.Reason.Code == api.ReasonWaitsForLease:
		return Verdict{api.Waiting, s.Err}
	case t.Failures > 0:
		return Verdict{api.Failing, cmp.Or(s.Err, "it is restarted after a failure")}
	case t.Unschedulable(), t.Reason.Code == api.ReasonBackoff, t.Reason.Code == api.ReasonNotHealthyYet, t.WorksOnData():
		return Verdict{api.Waiting, s.Err}
	case s.Err != "" && t.Reason.Code != api.ReasonPulling:
		return Verdict{api.Failing, s.Err}
	}
	return Verdict{api.Updating, s.Message}
}

func ofRunning(t Task) Verdict {
	switch warning := api.Warning(t.Status); {
	case t.Unhealthy:
		return Verdict{api.Failing, cmp.Or(t.Status.Err, "its health check fails")}
	case t.DownNode != "":
		return Verdict{api.Waiting, "its node " + t.DownNode + " is down"}
	case t.Status.Err != "":
		return Verdict{api.Failing, t.Status.Err}
	case warning != "":
		return Verdict{api.Warned, warning}
	}
	return Verdict{Condition: api.Healthy}
}

// Unschedulable reports whether the scheduler has tried to place a task, and has failed.
func (t Task) Unschedulable() bool {
	return !t.HasNode && t.Status.Err != "" && t.Reason.Code != api.ReasonBackoff
}

// LacksNode reports whether a task should run, and every node refuses it or has refused its previous attempt.
func (t Task) LacksNode() bool {
	return t.Wanted && t.Status.State == swarm.TaskStatePending && t.Reason.Involves(api.ReasonNoSuitableNode)
}

// Serves reports whether a task is running. A task that is only kept assigned to a node that is down does not count,
// and neither does a task that waits for a sidecar.
func (t Task) Serves() bool {
	return t.Status.State == swarm.TaskStateRunning && t.Reason.Code != api.ReasonStaysOnNode &&
		t.Reason.Code != api.ReasonWaitsForGroup
}

const (
	// CrashLoopFailures is the number of consecutive task failures in one slot at which a service is
	// considered to be in a crash loop. The cluster still keeps restarting the task.
	CrashLoopFailures = 3
	// stableRun is how long a task has to run to end a crash loop.
	stableRun = time.Minute
	// replacedWithin is the longest time that the leader may need to replace a task that has ended.
	replacedWithin = 30 * time.Second
)

// Trouble is a problem of a task that is not likely to pass soon.
type Trouble int

// The kinds of trouble.
const (
	NoTrouble    Trouble = iota
	NotRestarted         // the task has failed, and its restart policy has given up
	CrashLoop            // the tasks of its slot fail repeatedly
	Recovering           // the task runs after a crash loop, but not yet for long enough to end it
	NoNode               // the task cannot be scheduled
)

// TroubleOf returns the kind of lasting problem that a task has, such as a crash loop. age is the time since
// the task last changed.
func TroubleOf(t Task, age time.Duration) Trouble {
	switch state := t.Status.State; {
	case !t.Wanted || state == swarm.TaskStateComplete:
	case api.Terminal(state) && age > replacedWithin:
		return NotRestarted
	case t.Failures >= CrashLoopFailures && state != swarm.TaskStateRunning:
		return CrashLoop
	case t.Failures >= CrashLoopFailures && age < stableRun:
		return Recovering
	case t.Unschedulable() && t.Failures == 0:
		return NoNode
	}
	return NoTrouble
}

// waitsForOldTask reports whether a task is prepared, but the task that it replaces may not stop yet, or still writes its data.
func (t Task) waitsForOldTask() bool {
	code := t.Reason.Code
	return code == api.ReasonWaitsForWriter || code == api.ReasonWaitsForMember || code == api.ReasonWaitsForDependent
}
