package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A sidecar has one slot for each task of its owner, as a global service has one for each node. So while the owner has an
// old and a new task with the same slot number, the sidecar has two slots with that number. Restarts and updates work
// within a slot as usual. Tasks whose owner's task is gone are kept in a slot without an owner, which holds the history.

// sidecar reports whether the planned service is a sidecar.
func (p *serviceView) sidecar() bool { return p.group != nil && p.group.isSidecar }

// sidecarPlanner gives a sidecar one slot for each task of its owner, and tells the owner's tasks how their sidecars are.
type sidecarPlanner struct{ *draft }

// openSidecarSlots adds an empty slot for each task of the owner that needs a task of this sidecar.
func (p *sidecarPlanner) openSidecarSlots() {
	if !p.sidecar() || p.group.owner == nil {
		return
	}
	for _, owner := range p.group.owner.tasks {
		if p.needsSidecar(owner) {
			p.slot(keyBeside(owner)).owner = owner
		}
	}
}

func keyBeside(owner *api.Task) slotKey {
	return slotKey{number: owner.Slot, home: owner.Home, ownerID: owner.ID}
}

func (p *sidecarPlanner) needsSidecar(owner *api.Task) bool {
	shares := api.SharesOf(p.service.Spec.Labels)
	if !scheduler.Wanted(owner.ForNode()) {
		return false
	}
	if shares.Any() && api.Terminal(owner.Status.State) {
		// An update must not complete in the moment before the owner's task is replaced.
		p.closed = p.closed || owner.Status.State != swarm.TaskStateComplete
		return false
	}
	return !slices.ContainsFunc(p.group.owner.slots[keyOf(owner)], func(other *api.Task) bool {
		switch {
		case other == owner || !scheduler.Wanted(other) || other.NodeID == "":
			return false
		case owner.NodeID == "":
			return owner.Status.Err != "" // A replacement that finds no node must not hold up the sidecar's updates.
		}
		// Without a shared namespace, one task serves both the old and the new task of the owner on a node.
		older := cmp.Or(other.CreatedAt.Compare(owner.CreatedAt), cmp.Compare(other.ID, owner.ID)) < 0
		return !shares.Any() && other.NodeID == owner.NodeID && older
	})
}

// slotFor returns the slot that a stored task belongs to.
func (p *sidecarPlanner) slotFor(t *api.Task) *slot {
	if !p.sidecar() || p.group.owner == nil {
		return p.slot(keyOf(t))
	}
	var fallback *slot
	for _, owner := range p.group.owner.slots[keyOf(t)] {
		s := p.bySlot[keyBeside(owner)]
		switch {
		case s == nil:
		case p.fromBeforeGroup(t):
			fallback = cmp.Or(fallback, s)
		case runsBeside(t, owner):
			return s
		case t.Sidecar == nil || t.Shares().Any():
		case owner.NodeID == "" && p.mayAwaitOwner(t):
			fallback = s // The owner's task is being restarted, probably on the same node.
		}
	}
	if fallback != nil {
		return fallback
	}
	return p.slot(keyOf(t))
}

// mayAwaitOwner reports whether a sidecar's task may keep running while the task of its owner has no node. On a drained
// node it may not, because the drain would never finish.
func (p *sidecarPlanner) mayAwaitOwner(t *api.Task) bool {
	n := p.node(t.NodeID)
	isDrained := n != nil && n.Spec.Availability == swarm.NodeAvailabilityDrain
	return !isDrained && !p.nodeLost(&task{Task: t}) && !t.MayResume()
}

// fromBeforeGroup reports whether a task has a revision without the present owner. An update replaces such a task.
func (p *serviceView) fromBeforeGroup(t *api.Task) bool {
	r := p.revisions[t.Revision]
	return r != nil && r.Spec.Labels[api.SidecarOfLabel] != p.service.Spec.Labels[api.SidecarOfLabel]
}

// runsBeside reports whether a sidecar's task belongs to a task of its owner that has the same slot number.
func runsBeside(t, owner *api.Task) bool {
	switch {
	case t.Sidecar == nil:
		return false
	case t.Shares().Any() || t.NodeID == "":
		return t.Sidecar.Owner == owner.ID
	}
	return t.NodeID == owner.NodeID
}

// restartPrevious gives a slot a task of the previous revision if the owner's node does not accept the update's task.
func (p *sidecarPlanner) restartPrevious(s *slot) {
	current, old := s.split(p.service.Revision)
	previous := &api.Task{Revision: p.service.PreviousRevision}
	if old != nil || !s.ownerMayRun() || !p.unschedulable(current) || !p.rollout.Is(api.RolloutUpdate, api.RolloutRunning) {
		return
	}
	if previous.Revision != current.Revision && p.revisions[previous.Revision] != nil && !p.fromBeforeGroup(previous) {
		p.create(s, previous.Revision).RestartCount = 1
	}
}

// followReplicas copies the number of replicas from the main service, after the autoscaler or a rollback has changed it.
func (p *sidecarPlanner) followReplicas() {
	want := GroupReplicas(p.group.main)
	if mode := p.service.Spec.Mode; p.group.owner != nil && mode.Replicated != nil && uint64(api.Replicas(mode)) != want {
		p.edit().Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &want}
	}
}

// followOwner stops and resumes the tasks of a slot together with the owner's task.
func (p *sidecarPlanner) followOwner(s *slot) {
	for _, t := range s.resumable() {
		switch {
		case s.owner == nil || !p.mayOutlast(t) || p.service.Settings().Stopped:
			t.endResumable()
		case !s.owner.MayResume():
			p.resumeTask(s, t)
		}
	}
	if s.owner == nil && !p.ownerHasSlot(s) {
		p.closeSlots([]*slot{s})
	}
	for _, t := range s.wanted() {
		switch {
		case s.owner == nil:
			t.stop()
		case p.fromBeforeGroup(t.Task):
			if t.NodeID != "" && !p.mayStay(t) {
				t.stop()
			}
		case s.owner.MayResume():
			t.edit().Resumable = t.DesiredState == swarm.TaskStateRunning && t.NodeID != "" && !t.over()
			t.stop()
		case t.NodeID != "" && !t.over() && (!p.mayOutlast(t) || p.waitsInVain(t)):
			t.stop()
		case t.Sidecar.Owner != s.owner.ID:
			moved := *t.Sidecar
			moved.Owner = s.owner.ID
			t.edit().Sidecar = &moved
		}
	}
}

// ownerHasSlot reports whether the owner still has a slot with the number of s. Otherwise it was scaled down or removed.
func (p *serviceView) ownerHasSlot(s *slot) bool {
	kept := func(t *api.Task) bool { return t.DesiredState != swarm.TaskStateRemove }
	return p.group.owner != nil && slices.ContainsFunc(p.group.owner.slots[s.slotKey], kept)
}

// waitsInVain reports whether a task has not started, and waits for a member that it no longer starts after.
func (p *sidecarPlanner) waitsInVain(t *task) bool {
	dropped := func(a api.StartAfter) bool { return !slices.Contains(p.group.after, a) }
	return api.Before(t.Status.State, swarm.TaskStateStarting) && slices.ContainsFunc(t.Sidecar.After, dropped)
}

// replaceStoppedSidecars replaces the tasks that their node has stopped because the owner's container had exited. That
// is not a failure of the task, so the restart policy does not apply.
func (p *sidecarPlanner) replaceStoppedSidecars() {
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if s.owner == nil || t.Status.State != swarm.TaskStateShutdown {
				continue
			}
			t.stop()
			if len(s.wanted()) == 0 {
				p.createReplacement(s, t)
			}
		}
	}
}

// admits reports whether a sidecar can join the namespaces of a task of its owner.
func (g *group) admits(owner *api.Task, sidecar *api.Service) bool {
	r, ok := g.revision(owner.Revision)
	return !api.SharesOf(sidecar.Spec.Labels).IPC || ok && r.Spec.Labels[api.IPCLabel] != ""
}

// attach makes a new task a sidecar of the owner's task, unless its revision is from before the group.
func (p *draft) attach(t *task, owner *api.Task) {
	if owner != nil && !p.fromBeforeGroup(t.Task) {
		shares := api.SharesOf(p.revision(t).Spec.Labels)
		t.edit().Sidecar = &api.SidecarTask{Owner: owner.ID, Shares: shares, After: p.group.after}
	}
}

// ownerMayRun reports whether the owner's task of a slot was told to run on a node. It is true for other services.
func (s *slot) ownerMayRun() bool {
	return s.owner == nil || s.owner.DesiredState == swarm.TaskStateRunning && s.owner.NodeID != ""
}

// replacedWithOwner reports whether an update leaves a slot alone, because the owner's task is about to be replaced, and
// the sidecar's task with it. Otherwise the two updates could take different replicas out of service at the same time.
func (p *serviceView) replacedWithOwner(s *slot) bool {
	if s.owner == nil || !api.SharesOf(p.service.Spec.Labels).Any() {
		return false
	}
	return p.group.owner.willReplace(s.owner) && (serving(s) > 0 || !p.rollingBack()) || !p.group.admits(s.owner, p.service)
}

// willReplace reports whether a member's update is going to replace one of its tasks.
func (m *member) willReplace(t *api.Task) bool {
	stuck := m.Hold != nil || m.Rollout().Paused() || m.Rollout().Reason.NoNode != ""
	return t.Revision != m.Revision && !stuck
}

// portsSpec returns the spec that has the ports on which clients reach the tasks of a revision.
func (p *serviceView) portsSpec(r *api.Revision) *swarm.ServiceSpec {
	if p.sidecar() && p.group.owner != nil && api.SharesOf(r.Spec.Labels).Network {
		return &p.group.owner.Spec
	}
	return &r.Spec
}

// mainService returns the main service of the group, or the planned service if it is no sidecar.
func (p *serviceView) mainService() *api.Service {
	if p.sidecar() {
		return p.group.main
	}
	return p.service
}
