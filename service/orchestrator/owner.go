package orchestrator

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A task with sidecars counts as prepared or running only if its sidecars are, too. So updates, drains and failovers wait
// for the whole group with their usual rules.

// observeSidecars updates api.Task.Group of the tasks that should run.
func (p *sidecarPlanner) observeSidecars() {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if (p.group != nil || t.Group != nil) && scheduler.Wanted(t.ForNode()) {
				p.observeSidecarsOf(t)
			}
		}
	}
}

func (p *draft) observeSidecarsOf(t *task) {
	if p.group == nil || len(p.group.sidecars) == 0 {
		if t.Group != nil {
			t.edit().Group = nil
		}
		return
	}
	was := cmp.Or(t.Group, &api.TaskGroup{})
	now := &api.TaskGroup{Reserved: was.Reserved}
	for _, m := range p.group.sidecars {
		beside := slices.DeleteFunc(slices.Clone(m.slots[keyOf(t.Task)]), func(o *api.Task) bool { return !runsBeside(o, t.Task) })
		ready := slices.ContainsFunc(beside, p.group.ready)
		fromStart := api.Before(t.Status.State, swarm.TaskStateRunning) && p.group.joins(m, t.Task)
		if !ready && !fromStart && !slices.Contains(was.Required, m.ID) {
			continue
		}
		now.Required = append(now.Required, m.ID)
		if ready {
			continue
		}
		now.WaitsFor = cmp.Or(now.WaitsFor, m.Spec.Name)
		// A sidecar with its own network may need to reach an internal owner by its name before it can become ready.
		now.NoTraffic = now.NoTraffic || api.SharesOf(m.Spec.Labels).Network || len(api.ClientPorts(&p.service.Spec)) > 0
		now.Unprepared = now.Unprepared || !slices.ContainsFunc(beside, wasPrepared)
		if t.DesiredState == swarm.TaskStateRunning || now.Unprepared {
			t.sidecarFailure = cmp.Or(t.sidecarFailure, p.group.failure(m, beside))
		}
	}
	if !reflect.DeepEqual(now, t.Group) {
		t.edit().Group = now
	}
}

// servesWithoutSidecar reports whether a task gets traffic although one of its sidecars is not ready, as a database does
// while its backup sidecar fails. Such a task cannot take over from another task, but clients would notice its stop.
func (t *task) servesWithoutSidecar() bool {
	runs := t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning
	return runs && !t.Unhealthy && t.WaitsForSidecar() && !t.Group.NoTraffic
}

// inUse reports whether an update must treat an outdated task as running.
func (t *task) inUse() bool { return t.running() || t.servesWithoutSidecar() }

// joins reports whether a sidecar starts a task beside a new task of its owner. It does not if the update that was to
// make it a sidecar has failed, or still waits for its pre-update command.
func (g *group) joins(m member, owner *api.Task) bool {
	r, ok := g.revision(revisionBesideNewTask(m.Service))
	return ok && r.Spec.Labels[api.SidecarOfLabel] == m.Spec.Labels[api.SidecarOfLabel] && g.admits(owner, m.Service)
}

// ready reports whether a sidecar's task runs and is healthy, or has done its work.
func (g *group) ready(t *api.Task) bool {
	if t.ForNode().DesiredState != swarm.TaskStateRunning {
		return false
	}
	if t.Status.State == swarm.TaskStateComplete {
		return g.policy(t).condition != swarm.RestartPolicyConditionAny
	}
	return t.Status.State == swarm.TaskStateRunning && !t.Unhealthy && !t.WaitsForSidecar() && len(t.MissingPorts()) == 0
}

func (g *group) policy(t *api.Task) policy {
	r, _ := g.revision(t.Revision)
	return policyOf(cmp.Or(r, &api.Revision{}))
}

// wasPrepared reports whether a task shows that its node can create the sidecar's container.
func wasPrepared(t *api.Task) bool {
	state := t.Status.State
	created := !api.Before(state, swarm.TaskStateReady) && state != swarm.TaskStateRejected
	return created && scheduler.Wanted(t) && !t.HasUnpreparedSidecar() || state == swarm.TaskStateFailed
}

// failure returns why the tasks of a sidecar beside one task are not going to become ready, or "" if they still may.
func (g *group) failure(m member, beside []*api.Task) string {
	for _, stored := range beside {
		t := &task{Task: stored}
		givenUp := failedAttempt(t) && !g.policy(stored).restarts(t, false)
		if t.wanted() && (givenUp || t.lacksPort() || t.Failures >= maxReplacementFailures) {
			return "sidecar " + m.Spec.Name + ": " + cmp.Or(failureText(t), "it keeps failing")
		}
	}
	return ""
}

// displaced reports whether the task of a main service must move because its node does not suit a sidecar. The task stays
// if no other node accepts the group, so a mistake in a sidecar's spec stops nothing.
func (p *serviceView) displaced(t *task) bool {
	if !p.unsuited(t) || t.Home != "" || p.pin(t).nodeID == t.NodeID {
		return false
	}
	hasReplacement := slices.ContainsFunc(t.slot.wanted(), func(o *task) bool {
		return o.NodeID != "" && o.NodeID != t.NodeID && !p.unsuited(o)
	})
	return hasReplacement || p.takes(p.revision(t), &api.Task{Slot: t.Slot}) == ""
}

// movesOnlyForSidecar reports whether an outgoing task could stay on its node if it had no sidecars.
func (p *serviceView) movesOnlyForSidecar(t *task) bool {
	return p.unsuited(t) && scheduler.Eligible(p.node(t.NodeID), p.request(t.Revision))
}

// unsuited reports whether the node of a main service's task does not have something that a sidecar needs.
func (p *serviceView) unsuited(t *task) bool {
	if p.group == nil || p.sidecar() || t.NodeID == "" || t.OneOff != nil {
		return false
	}
	home := p.pin(t).nodeID
	return home != "" && home != t.NodeID || !p.group.suits(t.Task)
}

// awaitsSidecars reports whether the tasks of a new main service get no nodes yet, because the requirements of its
// sidecars are not known.
func (p *sidecarPlanner) awaitsSidecars() bool {
	return p.group != nil && !p.group.incompleteUntil.IsZero()
}

// nodeOfSidecars returns the node on which sidecars of a slot can keep running if the slot's new task is placed there.
func (p *placementView) nodeOfSidecars(t *task) string {
	if p.group == nil || t.OneOff != nil || slices.ContainsFunc(t.slot.tasks, func(o *task) bool { return o.outgoing }) {
		return ""
	}
	for _, m := range p.group.sidecars {
		for _, o := range m.slots[keyOf(t.Task)] {
			if o.Sidecar != nil && !o.Shares().Any() && wantedAndRuns(o) {
				return o.NodeID
			}
		}
	}
	return ""
}
