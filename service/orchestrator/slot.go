package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// slotKey identifies a slot by its number or, in a global service, by its node.
type slotKey struct {
	number  int
	home    string
	ownerID string // the ID of slot.owner
}

// slot is one replica position in a service, with all its current and past tasks.
type slot struct {
	slotKey
	tasks []*task
	owner *api.Task // in the plan of a sidecar, the task that the slot's tasks run beside
	// turnWait says why the plan has not stopped the slot's old task; see takeTurn.
	turnWait string
	turnCode api.ReasonCode
}

func (s *slot) waitForTurn(why string, code api.ReasonCode) { s.turnWait, s.turnCode = why, code }

func (s *slot) add(t *task) {
	t.slot = s
	s.tasks = append(s.tasks, t)
}

// wanted returns the tasks of a slot that should run. This is normally one task, and two while a start-first
// update replaces one with the other. Outgoing tasks are not included.
func (s *slot) wanted() (tasks []*task) {
	for _, t := range s.tasks {
		if t.wanted() {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// split returns two of the tasks that should run in a replica slot: the task with the target revision, and
// the task with another revision. After trimSlots has removed surplus tasks, there is at most one of each.
func (s *slot) split(target string) (current, outdated *task) {
	for _, t := range s.tasks {
		switch {
		case !t.wanted():
		case t.Revision == target:
			current = t
		default:
			outdated = t
		}
	}
	return current, outdated
}

// task wraps a task together with the changes that the plan makes to it.
type task struct {
	*api.Task
	before   *api.Task // the task as it is in the store; nil if the plan creates the task
	gone     bool      // the plan deletes the task
	outgoing bool      // the task must leave its node, and runs until its replacement is running
	rests    bool      // the task exited recently, and its replacement is waiting for the restart delay
	// homes are the volumes whose home node becomes this task's node.
	homes []*api.Volume
	slot  *slot
	// sidecarFailure says why a required sidecar of the task is not going to become ready.
	sidecarFailure string
}

// edit returns a writable copy of the task. The object in the store is never modified.
func (t *task) edit() *api.Task {
	if t.Task == t.before {
		t.Task = api.Clone(t.before)
	}
	return t.Task
}

// stop sets a task's desired state to shutdown. Its record stays in the slot's history.
func (t *task) stop() { t.edit().DesiredState = swarm.TaskStateShutdown }

func (t *task) wanted() bool { return !t.gone && !t.outgoing && scheduler.Wanted(t.Task) }

func (t *task) over() bool { return api.Terminal(t.Status.State) }

// running reports whether the task is running, its sidecars are ready, and its node waits for none of their ports.
func (t *task) running() bool {
	awaitsPort := t.Listening != nil && t.Listening.Awaited
	return t.Status.State == swarm.TaskStateRunning && !t.WaitsForSidecar() && !awaitsPort
}

// serves reports whether the task is running and healthy, so that clients would notice if it were stopped now.
func (t *task) serves() bool {
	return t.running() && !t.Unhealthy && t.DesiredState == swarm.TaskStateRunning
}
