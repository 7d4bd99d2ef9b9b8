package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A node is marked DOWN after it has been unresponsive for less than a second, and usually its containers are
// still running. A task on such a node therefore gets a replacement immediately, but the node is told to stop
// the task only when the replacement is serving. If the node comes back first, the original task resumes, and
// trimSlots discards the replacement. See api.Task.Resumable.

// confirmTimeout is how long the planner waits for a node that has come back to report the status of a task.
// The slot gets no new task meanwhile, so a report that never arrives must not block it.
const confirmTimeout = 3 * time.Second

// evictTask stops a task that cannot stay on its node. If the only reason is that the node is DOWN, the task
// may resume when the node comes back.
func (p *movePlanner) evictTask(s *slot, t *task) {
	started := t.DesiredState == swarm.TaskStateRunning
	t.stop()
	if started && p.nodeLost(t) && p.worthResuming(s, t) {
		t.edit().Resumable = true
	}
}

// worthResuming reports whether a task on a down node should keep running if the node comes back. It returns
// false for jobs and exclusive services, which have their own rules.
func (p *movePlanner) worthResuming(s *slot, t *task) bool {
	n := p.node(t.NodeID)
	switch {
	case n == nil || n.HasLeft():
		return false
	case t.over() || t.Unhealthy || t.RunsOnce() || p.exclusive:
		return false
	case p.service.Settings().Stopped || api.Job(modeOf(p.service)):
		return false
	}
	pin := p.pin(t)
	hasData := pin.prepare || !pin.hold && p.withData(t)
	return hasData && !p.replaced(s, t)
}

// replaced reports whether another task in the slot has taken over the work of t. During a start-first
// update, the old task does not count as a replacement for the new task.
func (p *movePlanner) replaced(s *slot, t *task) bool {
	return slices.ContainsFunc(s.wanted(), func(o *task) bool {
		works := o.serves() && !o.lacksPort() && !p.nodeLost(o) || p.completedAsExpected(o)
		return works && (o.Revision == t.Revision || o.CreatedAt.After(t.CreatedAt) && !p.isUnproven(o, t))
	})
}

// isUnproven reports whether the new task of a start-first update is still in its monitor period. The old task must be
// able to resume until then, because the new task may crash.
func (p *movePlanner) isUnproven(current, old *task) bool {
	if current.Passed || !p.needsProof(current, old) {
		return false
	}
	end, waits := p.periodEnd(p.runningSince(current.ID), p.progress.lastTaskWait(p.config()))
	if waits {
		p.replanAt(end)
	}
	return waits
}

// resume handles the tasks that were stopped because their node went down and that may still resume. Each
// such task keeps waiting, resumes, or is stopped permanently.
func (p *movePlanner) resume() {
	for _, s := range p.slots {
		for _, t := range s.resumable() {
			switch {
			case !p.worthResuming(s, t):
				t.endResumable()
			case p.nodeLost(t):
				if t.Confirmed { // the node went down again
					t.edit().Confirmed = false
				}
			case p.confirmed(t):
				p.resumeTask(s, t)
			}
		}
	}
}

// resumable returns the tasks of a slot that may resume when their node comes back. The task that is most
// costly to stop comes first.
func (s *slot) resumable() (tasks []*task) {
	for _, t := range s.tasks {
		if t.MayResume() {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, compareStopCost)
	return tasks
}

// confirmed reports whether the stored status of a task can be trusted after the task's node has come back.
// After a reboot of the node, the stored status is stale, and discarding the replacement task would prolong
// the outage.
func (p *movePlanner) confirmed(t *task) bool {
	if t.Confirmed {
		return true
	}
	n := p.node(t.NodeID)
	if n.NoEngine {
		return false
	}
	deadline := n.UpdatedAt.Add(confirmTimeout)
	if deadline.After(p.now) && n.UpdatedAt.Sub(p.now) <= clockSkew {
		p.replanAt(deadline)
		return false
	}
	return true
}

// resumeTask makes t the active task of its slot again. Unscheduled tasks in the slot go back to the ready
// state, so that an update that started in the meantime follows its update order.
func (p *draft) resumeTask(s *slot, t *task) {
	for _, next := range s.wanted() {
		if next.NodeID == "" && next.DesiredState == swarm.TaskStateRunning {
			next.holdBack()
			next.edit().StartBy = nil
		}
	}
	t.endResumable()
	t.edit().DesiredState = swarm.TaskStateRunning
}

// endedWithItsNode reports whether a task exited while its node was DOWN, for example in a reboot, and before
// any replacement task was serving.
func (t *task) endedWithItsNode() bool { return t.Resumable && t.over() }

func (t *task) endResumable() {
	t.edit().Resumable = false
	t.edit().Confirmed = false
}

// awaitsConfirmation reports whether a task of the slot is about to resume because its node has come back.
// The slot gets no new task in the meantime, because a node would create the new task's container only to
// remove it again.
func (p *serviceView) awaitsConfirmation(s *slot) bool {
	return slices.ContainsFunc(s.tasks, func(t *task) bool { return t.MayResume() && !p.nodeLost(t) })
}
