package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// draft is a plan while it is being computed. It has the changes that all parts of the planner need, such as creating a task.
type draft struct {
	*serviceView
	changed *api.Service // the modified service; nil if the plan does not change it
	dropped []*api.Revision
	closed  bool // some slots could not be opened in this plan and must wait for the next plan
	// needsAll is set if a decision depends on the settled slots. The plan is then invalid and must be
	// computed again with all tasks.
	needsAll bool
	awaited  []dependentTask // the tasks of other services that must exit before the plan stops a task
}

// edit returns a writable copy of the service.
func (p *draft) edit() *api.Service {
	if p.changed == nil {
		p.changed = api.Clone(p.service)
		p.service = p.changed
	}
	return p.changed
}

func (p *draft) slot(k slotKey) *slot {
	s, ok := p.bySlot[k]
	if !ok {
		s = &slot{slotKey: k}
		p.bySlot[k] = s
		p.slots = append(p.slots, s)
	}
	return s
}

// create adds a task with the desired state "ready" to a slot. promote later tells the task to run, in the
// same plan if nothing prevents it.
func (p *draft) create(s *slot, revision string) *task { return p.createAs(p.newID(), s, revision) }

func (p *draft) createAs(id string, s *slot, revision string) *task {
	t := &task{Task: &api.Task{
		Meta:         api.Meta{ID: p.rollout.TaskID(id)},
		ServiceID:    p.serviceID,
		Revision:     revision,
		Slot:         s.number,
		Home:         s.home,
		Iteration:    p.iteration(),
		MustListen:   p.mustListen(revision),
		DesiredState: swarm.TaskStateReady,
		Status:       swarm.TaskStatus{Timestamp: p.now, State: swarm.TaskStatePending, Message: "pending task scheduling"},
	}}
	s.add(t)
	p.attach(t, s.owner)
	p.observeSidecarsOf(t)
	return t
}

// createReplacement creates a task in the same slot as t, to be scheduled on another node. The new task
// inherits the failure counts of t.
func (p *draft) createReplacement(s *slot, t *task) *task {
	n := p.create(s, t.Revision)
	n.Attempts, n.Failures, n.NotBefore = t.Attempts, t.Failures, t.NotBefore
	n.Restarts, n.RestartCount, n.Passed = t.Restarts, t.RestartCount, t.Passed
	return n
}
