package orchestrator

import (
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// A worker needs its database to finish a job after the stop signal. So a planned stop that takes a service down, or
// empties a node, waits for those tasks of the service's dependents that must stop anyway.

// maxMoveWait limits the wait for a dependent's task that runs until its replacement on another node does.
const maxMoveWait = 5 * time.Minute

// dependentTask is a task of a service that depends on the planned service, directly or through others.
type dependentTask struct {
	*api.Task
	service string
	node    *api.Node // nil if the task has no node
	spec    swarm.TaskSpec
	// isRemoved is set if the task's service was removed. isAnnounced is set if the task may stop early; see earlystop.go.
	isRemoved, isAnnounced bool
}

// waitPeriod returns the period in which a dependency waits for the task. Its length is 0 if the task does not have to stop.
func (d dependentTask) waitPeriod(now time.Time) (start time.Time, length time.Duration) {
	runs := d.Status.State == swarm.TaskStateStarting || d.Status.State == swarm.TaskStateRunning
	switch {
	case !runs || d.OneOff != nil || d.MayResume():
		return now, 0
	case d.node == nil || d.node.Status.State != swarm.NodeStateReady || d.node.NoEngine:
		return now, 0 // The node cannot report the exit.
	case !scheduler.Wanted(d.Task):
		return d.UpdatedAt, stoporder.ExitLimit(d.spec)
	case d.isRemoved || d.isAnnounced: // The task's own plan is about to stop it.
		return now, stoporder.ExitLimit(d.spec)
	case isBeingEmptied(d.node, d.Task):
		return d.node.UpdatedAt, maxMoveWait
	}
	return now, 0
}

// isBeingEmptied reports whether a task must leave its node because of a drain or a reboot.
func isBeingEmptied(n *api.Node, t *api.Task) bool {
	return n.Spec.Availability == swarm.NodeAvailabilityDrain || n.Rebooting && t.Leave
}

// awaitsDependents reports whether a task must keep running because tasks of its dependents have to exit first.
func (p *draft) awaitsDependents(t *task) bool {
	if p.dependents == nil || !p.isOnlyHealthyTask(t) {
		return false
	}
	isLast := p.isLastHealthyTask(t.ID)
	if !isLast && !isBeingEmptied(p.node(t.NodeID), t.Task) {
		return false
	}
	var awaited string
	for _, d := range p.dependents() {
		d.isAnnounced = d.isAnnounced && isLast
		start, length := d.waitPeriod(p.now)
		if length == 0 {
			continue
		}
		end, waits := p.periodEnd(start, length)
		if !waits {
			continue
		}
		p.replanAt(end)
		p.awaited = append(p.awaited, d)
		if awaited == "" || d.service < awaited {
			awaited = d.service
		}
	}
	if awaited == "" {
		return false
	}
	t.slot.waitForTurn(api.WaitsForDependentPrefix+"waits until service "+awaited+" has stopped", api.ReasonWaitsForDependent)
	return true
}

// outlastsDependents reports whether the task of a global service keeps running on a drained node for now. An outdated
// task does not, because an update would try to replace it on that node.
func (p *draft) outlastsDependents(t *task) bool {
	n := p.node(t.NodeID)
	isCurrent := t.Revision == p.service.Revision && !p.service.Settings().Stopped
	if t.Home == "" || t.Iteration != nil || !isCurrent || n == nil {
		return false
	}
	return isBeingEmptied(n, t.Task) && p.withData(t) && p.awaitsDependents(t)
}

// dependencyGraph has the depends_on entries of a stack in both directions, by the service's name.
type dependencyGraph struct{ needs, neededBy map[string][]string }

func newDependencyGraph(after map[string][]api.Dependency) dependencyGraph {
	g := dependencyGraph{needs: map[string][]string{}, neededBy: map[string][]string{}}
	for name, dependencies := range after {
		for _, d := range dependencies {
			g.needs[name] = append(g.needs[name], d.Service)
			g.neededBy[d.Service] = append(g.neededBy[d.Service], name)
		}
	}
	return g
}

// reachable returns the given services, and all that the edges lead to from them.
func reachable(edges map[string][]string, from []*api.Service) map[string]bool {
	found := map[string]bool{}
	var queue []string
	for _, s := range from {
		queue = append(queue, s.Spec.Name)
	}
	for ; len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !found[name] {
			found[name] = true
			queue = append(queue, edges[name]...)
		}
	}
	return found
}

// addStopOrder adds to the input of a plan what awaitsDependents and stopEarly need.
func (t *leaderState) addStopOrder(v *store.View, in *input) {
	s := in.service
	if s == nil || s.Spec.Labels[api.StackLabel] == "" || t.dependencies == nil {
		return
	}
	in.dependents = sync.OnceValue(func() []dependentTask { return t.dependentsOf(v, s) })
	in.isLastHealthyTask = func(taskID string) bool { return isLastHealthyTask(v, s.ID, taskID) }
	if a := t.announced[s.ID]; a != nil && a.isDue {
		in.announcedAfter, in.dueTask, in.early = a.rollout, a.taskToStop(v, s), a.earlyStop
	}
}

// dependentsOf returns the tasks of the services that depend on a service, or on the sidecars that stop with it. It leaves
// out the service's own group, which its node stops in order, and whatever that group needs, so that no wait is mutual.
func (t *leaderState) dependentsOf(v *store.View, s *api.Service) (tasks []dependentTask) {
	stack := s.Spec.Labels[api.StackLabel]
	g, isRead := t.graphs[stack]
	if !isRead {
		g = newDependencyGraph(t.dependencies(v, stack))
		t.graphs[stack] = g
	}
	names := reachable(g.neededBy, append(v.AllSidecarsOf(s), s))
	needed := reachable(g.needs, append(v.GroupOf(s), s))
	for name := range names {
		if other, ok := v.Services.One(store.ByName, name); ok && !needed[name] && !needed[v.MainOf(other).Spec.Name] {
			tasks = append(tasks, dependentTasks(v, other.ID, name, t.announced[other.ID].taskToStop(v, other))...)
		}
	}
	for id, name := range t.removed {
		if names[name] && !needed[name] {
			tasks = append(tasks, dependentTasks(v, id, name, "")...)
		}
	}
	return tasks
}

func dependentTasks(v *store.View, serviceID, name, announcedTask string) (tasks []dependentTask) {
	_, exists := v.Services.Get(serviceID)
	for t := range v.Tasks.By(store.ByService, serviceID) {
		d := dependentTask{Task: t, service: name, isRemoved: !exists, isAnnounced: t.ID == announcedTask}
		d.node, _ = v.Nodes.Get(t.NodeID)
		if r, ok := v.Revisions.Get(t.Revision); ok {
			d.spec = r.Spec.TaskTemplate
		}
		tasks = append(tasks, d)
	}
	return tasks
}

// isLastHealthyTask reports whether no other task of a service is healthy.
func isLastHealthyTask(v *store.View, serviceID, taskID string) bool {
	for t := range v.Tasks.By(store.ByService, serviceID) {
		if t.ID != taskID && t.OneOff == nil && servingTask(v, []*api.Task{t}) != nil {
			return false
		}
	}
	return true
}

// followDependents remembers which services a plan waits for, and lets those that were announced stop.
func (t *leaderState) followDependents(p *planner) {
	if a := t.announced[p.serviceID]; a != nil {
		a.earlyStop = p.early
	}
	delete(t.awaited, p.serviceID)
	for _, d := range p.awaited {
		if !slices.Contains(t.awaited[p.serviceID], d.ServiceID) {
			t.awaited[p.serviceID] = append(t.awaited[p.serviceID], d.ServiceID)
		}
		if a := t.announced[d.ServiceID]; d.isAnnounced && !a.isDue {
			a.isDue = true
			delete(t.slots, d.ServiceID)
			t.dirty[d.ServiceID] = true
			t.delayQueue.set(d.ServiceID, p.now) // The next round must not wait for a change in the store.
		}
	}
}

// wakeDependencies marks the services to be planned whose awaited dependents have changed.
func (t *leaderState) wakeDependencies() {
	for id, dependents := range t.awaited {
		if slices.ContainsFunc(dependents, func(dependent string) bool { return t.dirty[dependent] }) {
			t.dirty[id] = true
		}
	}
}
