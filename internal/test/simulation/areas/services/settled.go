package services

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/service/health"
)

// startOverhead is the part of a start timeout that passes while the container starts, and until its port is probed.
const startOverhead = time.Second

// settled returns an error unless the engines and the tables of the routing mesh are as the services' specs ask.
func (a *area) settled(r *play.Run) error {
	running := slices.DeleteFunc(r.Running(""), func(c play.Container) bool { return isRetired(r, c.Host) })
	all := r.Running("")
	problems := []error{strays(r)}
	state := r.State()
	for _, h := range r.Hosts() {
		if !isWorkingNode(r, h) {
			continue
		}
		if err := checkTable(state, h.Mesh.Table(), all); err != nil && !a.hasCrashLoop() {
			problems = append(problems, fmt.Errorf("the routing mesh of %s is wrong: %w", h.Name, err))
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.update(r)
	for s := range a.state.Services.All() {
		if a.state.GroupOf(s) != nil || s.Spec.Labels[api.SidecarOfLabel] != "" {
			continue // The area "sidecars" decides whether a group has converged.
		}
		if err := a.serviceSettled(s, running); err != nil {
			problems = append(problems, fmt.Errorf("service %s: %w", s.Spec.Name, err))
		}
	}
	return errors.Join(problems...)
}

// hasCrashLoop reports whether a program that is meant to run has exited just now. The tables always lag behind such exits.
func (a *area) hasCrashLoop() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.tasksWhere(func(t *task) bool { return !t.RunsOnce() && t.exited.After(ago(reportTime)) && t.signaled.IsZero() })) > 0
}

// strays returns an error if a node has a container without a task, or runs one that should have stopped.
func strays(r *play.Run) error {
	state := r.State()
	for _, h := range r.Hosts() {
		if !isWorkingNode(r, h) {
			continue
		}
		for _, c := range h.Engine.Containers() {
			t, known := state.Tasks.Get(c.Labels[play.TaskLabel])
			switch {
			case c.Labels[play.TaskLabel] == "":
			case !known && (c.Running || c.App.Kind != engine.Job && c.App.Kind != engine.Crash):
				// Jobs and crash loops leave the history all the time, so their containers are removed all the time.
				return fmt.Errorf("%s has the container %s, which belongs to no task", h.Name, c.Name)
			case known && c.Running && !c.Stopping && !t.RunsOnce() && (!isWanted(t) || api.Terminal(t.Status.State)):
				return fmt.Errorf("%s runs the container %s, whose task should have stopped", h.Name, c.Name)
			}
		}
	}
	return nil
}

func (a *area) serviceSettled(s *api.Service, running []play.Container) error {
	slots := map[string][]*task{}
	for stored := range a.state.Tasks.By(store.ByService, s.ID) {
		if t := a.tasks[stored.ID]; t != nil && isWanted(stored) && stored.OneOff == nil {
			slots[play.SlotOf(stored)] = append(slots[play.SlotOf(stored)], t)
		}
	}
	if play.IsJob(s) {
		return a.jobSettled(s, slots)
	}
	if err := a.checkSlotCount(s, slots); err != nil {
		return err
	}
	update := health.StoredUpdate(s)
	isBlocked := false
	for _, tasks := range slots {
		if slices.ContainsFunc(tasks, a.cannotServe) {
			isBlocked = true
		} else if len(tasks) > 1 && !update.Paused() {
			return fmt.Errorf("one slot has the tasks %v", tasks)
		} else if !slices.ContainsFunc(tasks, func(t *task) bool { return serves(t, running) }) {
			t := tasks[0]
			return fmt.Errorf("%s does not serve: it is %s and should be %s: %q", t, t.Status.State, t.DesiredState, t.Status.Err)
		}
	}
	if isBlocked || update.Paused() {
		return nil
	}
	if update.InProgress() {
		return fmt.Errorf("its update has not ended: %s", update.Message)
	}
	for _, tasks := range slots {
		if tasks[0].Revision != s.Revision && s.Hold == nil {
			return fmt.Errorf("%s has an earlier spec, but no update is in progress", tasks[0])
		}
	}
	return nil
}

func serves(t *task, running []play.Container) bool {
	return t.Status.State == swarm.TaskStateRunning && slices.ContainsFunc(running, func(c play.Container) bool {
		return c.Labels[play.TaskLabel] == t.ID && play.HasSpec(c.Container, t.spec) && play.Ready(c.Container, t.spec)
	})
}

// checkSlotCount returns an error unless a service has as many slots with a task as its spec asks for.
func (a *area) checkSlotCount(s *api.Service, slots map[string][]*task) error {
	want := api.Replicas(s.Spec.Mode)
	// A stopped service starts as it is updated, so a task that cannot serve holds up the other slots.
	isStarting := s.Rollout().Reason.Code == api.ReasonServiceStarting
	switch {
	case s.Settings().Stopped:
		want = 0
	case s.Hold != nil || isStarting:
		return nil
	case s.Spec.Mode.Global != nil:
		for _, n := range play.AcceptingNodes(a.state, &s.Spec) {
			if len(slots[n.ID]) == 0 {
				return fmt.Errorf("it has no task on %s", n.Description.Hostname)
			}
		}
		return nil
	}
	if len(slots) != want {
		return fmt.Errorf("it has tasks in %d slots instead of %d", len(slots), want)
	}
	return nil
}

// cannotServe reports whether the spec of a task, or a decision of the operator, keeps the task from serving.
func (a *area) cannotServe(t *task) bool {
	switch {
	case a.state.StaysOnDownNode(t.Task) || a.waitsForVolume(t):
		return true
	case api.Terminal(t.Status.State) && limitsRestarts(t.spec):
		return true
	case t.StatusReason().Code == api.ReasonWaitsForMember: // The other member must serve, or have its own reason not to.
		return true
	case t.NodeID == "" && a.hasNoNode(t):
		return true
	case t.StatusReason().Code == api.ReasonWaitsForLease && strings.Contains(t.Status.Err, "node rm --force"):
		return true
	}
	var startTimeout time.Duration
	if s, exists := a.state.Services.Get(t.ServiceID); exists {
		startTimeout = s.Settings().StartTimeout
	}
	attempts := a.tasksWhere(func(o *task) bool { return o.Revision == t.Revision })
	return slices.ContainsFunc(attempts, func(o *task) bool {
		isBadProgram := o.host != nil && (o.app.Kind == engine.Crash || o.app.Kind == engine.Deaf || o.app.Kind == engine.Job && !o.RunsOnce())
		isTooSlow := startTimeout > 0 && o.app.Ready+startOverhead >= startTimeout
		return isBadProgram || isTooSlow || a.cannotBePrepared(o) || len(o.MissingPorts()) > 0 && o.app.Port != servicePort
	})
}

// cannotBePrepared reports whether a node has rejected a task because of its spec. The specs of this area are valid,
// apart from missing images. Those of other areas also need bind mounts, logins and images that only one node has.
func (a *area) cannotBePrepared(t *task) bool {
	failed := t.Status.State == swarm.TaskStateRejected || t.StatusReason().Code == api.ReasonStartFailed
	isValid := t.spec.Labels[areaLabel] != "" && !strings.Contains(t.spec.TaskTemplate.ContainerSpec.Image, "missing")
	return failed && !isValid
}

// hasNoNode reports whether no node meets the requirements of a task, or those that do may be full.
func (a *area) hasNoNode(t *task) bool {
	nodes := play.AcceptingNodes(a.state, t.spec)
	if t.Home != "" {
		nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return n.ID != t.Home })
	}
	hasOtherNeeds := needsRoom(t.spec) || t.spec.Labels[areaLabel] == "" && t.StatusReason().Code == api.ReasonNoSuitableNode
	return len(nodes) == 0 || hasOtherNeeds && t.Status.Err != ""
}

// waitsForVolume reports whether a volume of a task is not available. The area of the volumes checks that this is justified.
func (a *area) waitsForVolume(t *task) bool {
	if t.Status.State == swarm.TaskStateRunning {
		return false
	}
	isCanary := t.spec.Labels[api.CanaryOfLabel] != ""
	homes := map[string]bool{} // A task waits for a user if its volumes are on different nodes.
	return slices.ContainsFunc(api.DataMounts(&api.Service{Meta: api.Meta{ID: t.ServiceID}, Spec: *t.spec}, t.spec, t.Slot), func(m api.VolumeMount) bool {
		v, exists := a.state.Volumes.One(store.ByName, m.Name)
		if !exists {
			return false
		}
		if v.Home != "" {
			homes[v.Home] = true
		}
		isHome := func(n *api.Node) bool { return n.ID == v.Home }
		homeRefuses := v.Home != "" && !slices.ContainsFunc(play.AcceptingNodes(a.state, t.spec), isHome)
		return homeRefuses || len(homes) > 1 || isCanary || v.Problem != "" || v.Lost != "" || len(v.Conflict) > 0
	})
}

// jobSettled returns an error while a job without a schedule has work that it could do.
func (a *area) jobSettled(s *api.Service, slots map[string][]*task) error {
	if s.Schedule != nil || s.Settings().Stopped {
		return nil
	}
	isBlocked := false
	for _, tasks := range slots {
		for _, t := range tasks {
			neverSucceeds := func(o *task) bool {
				return o.Revision == t.Revision && o.host != nil && (o.app.Kind != engine.Job || o.app.Exit != 0)
			}
			n, isMember := a.state.Nodes.Get(t.NodeID)
			switch {
			case t.Status.State == swarm.TaskStateComplete:
			case a.cannotServe(t) || len(a.tasksWhere(neverSucceeds)) > 0 || isMember && n.Status.State == swarm.NodeStateDown:
				isBlocked = true
			default:
				return fmt.Errorf("%s has not completed: it is %s: %q", t, t.Status.State, t.Status.Err)
			}
		}
	}
	completed := a.completedSlots(s)
	if total, _ := api.JobSize(s.Spec.Mode); s.Spec.Mode.ReplicatedJob != nil && !isBlocked && completed < int(total) {
		return fmt.Errorf("%d of its %d tasks have completed, and no other is wanted", completed, total)
	}
	return nil
}

// completedSlots returns how many slots have completed in the current run of a job. A task that is no longer wanted also
// counts, because a node that was down may report that the task had completed before it was told to stop.
func (a *area) completedSlots(s *api.Service) int {
	slots := map[string]bool{}
	for t := range a.state.Tasks.By(store.ByService, s.ID) {
		isCurrent := t.Iteration != nil && s.JobStatus != nil && *t.Iteration == s.JobStatus.JobIteration.Index
		if t.OneOff == nil && t.Status.State == swarm.TaskStateComplete && (isWanted(t) || isCurrent) {
			slots[play.SlotOf(t)] = true
		}
	}
	return len(slots)
}
