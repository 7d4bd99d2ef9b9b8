package maintenance

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// This file has the phases that empty a node before its reboot. Tasks first move as in a rebalance, which keeps a task
// whose replacement fails. Only then does the drain stop the other tasks, which the replacements may need to start.

// availabilityDuring returns the availability that the run gives a node in the step's phase.
func availabilityDuring(step *api.MaintenanceStep) swarm.NodeAvailability {
	if step.Phase == api.StepMoving && step.Availability != swarm.NodeAvailabilityDrain {
		return swarm.NodeAvailabilityPause
	}
	return swarm.NodeAvailabilityDrain
}

func (p *planner) beginMoves(step *api.MaintenanceStep, n *api.Node) {
	e := p.evacuate(orchestrator.NewEvacuation(p.view), n)
	step.Availability, step.Held = n.Spec.Availability, e.held
	for _, t := range e.moving {
		step.Moving = append(step.Moving, t.ID)
		p.setLeave(t, true)
	}
	p.enter(step, api.StepMoving)
	p.deactivate(step, n)
}

func (p *planner) awaitMoves(step *api.MaintenanceStep, n *api.Node) {
	var left []string
	var problem string
	for _, id := range step.Moving {
		t, ok := p.view.Tasks.Get(id)
		if !ok || t.DesiredState != swarm.TaskStateRunning || api.Terminal(t.Status.State) {
			continue
		}
		if !t.Leave { // The orchestrator has given up the move.
			p.fail(step, "task "+p.taskName(t)+" could not start on another node, and keeps running here")
			return
		}
		left = append(left, id)
		problem = "task " + p.taskName(t) + " has not moved yet"
	}
	if len(left) < len(step.Moving) {
		step.Moving, step.Since = left, p.now
	}
	if p.awaitsVolumes(step) {
		return
	}
	if p.waitsFor(step, problem, p.runningJob(n.ID), p.unrecovered(p.run.Baseline), p.restartRisk(n)) {
		return
	}
	// This comes before the drain, so that it does not prolong the outage of the tasks that cannot move.
	if p.hosts[n.ID].Proxy.InRotation && p.view.Nodes.Len() > 1 && p.now.Sub(step.Since).Abs() < api.HealthCheckGrace {
		step.Message = "load balancers may still send clients to the node"
		return
	}
	p.enter(step, api.StepDraining)
	p.deactivate(step, n)
}

func (p *planner) awaitDrain(step *api.MaintenanceStep, n *api.Node) {
	var problem string
	for t := range p.view.Tasks.By(store.ByNode, n.ID) {
		if !api.Terminal(t.Status.State) {
			problem = "task " + p.taskName(t) + " has not stopped yet"
		}
	}
	if p.waitsFor(step, problem, p.restartRisk(n)) {
		return
	}
	step.Boot = p.hosts[n.ID].Boot
	p.enter(step, api.StepRebooting)
}

func (p *planner) deactivate(step *api.MaintenanceStep, n *api.Node) {
	n = api.Clone(n)
	n.Rebooting, n.Spec.Availability = true, availabilityDuring(step)
	p.changed = append(p.changed, n)
}

// reactivate undoes what the run has done to a node. It keeps an availability that a user has set meanwhile.
func (p *planner) reactivate(step *api.MaintenanceStep) {
	n, ok := p.view.Nodes.Get(step.NodeID)
	if !ok || !n.Rebooting {
		return
	}
	n = api.Clone(n)
	n.Rebooting = false
	if n.Spec.Availability == availabilityDuring(step) {
		n.Spec.Availability = step.Availability
	}
	p.changed = append(p.changed, n)
	for _, id := range step.Moving {
		if t, ok := p.view.Tasks.Get(id); ok && t.Leave && t.DesiredState == swarm.TaskStateRunning {
			p.setLeave(t, false)
		}
	}
}

func (p *planner) setLeave(t *api.Task, leave bool) {
	t = api.Clone(t)
	t.Leave = leave
	p.changed = append(p.changed, t)
}
