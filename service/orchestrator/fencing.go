package orchestrator

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A fenced task (api.NeedsLease) runs only while it holds a lease (Task.Leased). The lease ends when the task's node
// reports that the container has exited, or when the node has not renewed the lease for so long that it must have killed
// the container. Any number of writers of a highly available volume can hold a lease, but only on the volume's home node.

// MayStillRun reports whether a fenced task may be running, regardless of the status of the task and of its node. Once
// it returns false for a task that was told to run on a node, it never returns true again.
func MayStillRun(t *api.Task) bool { return t.Leased }

// sharesLease reports whether several tasks of a service may hold a lease at once. A sidecar has as many tasks as its owner.
func sharesLease(spec *swarm.ServiceSpec) bool { return isSidecar(spec) || WhyConcurrent(spec) != "" }

func (p *serviceView) needsLease(t *task) bool { return api.NeedsLease(&p.revision(t).Spec) }

// hasActiveSpec reports whether the service's spec matches, or the spec of a task that is wanted or holds a lease.
func (p *serviceView) hasActiveSpec(matches func(*swarm.ServiceSpec) bool) bool {
	if p.service != nil && matches(&p.service.Spec) {
		return true
	}
	for _, r := range p.revisions {
		if matches(&r.Spec) && slices.ContainsFunc(p.tasks, func(t *api.Task) bool {
			return t.Revision == r.ID && (t.Leased || !api.Before(swarm.TaskStateRunning, t.DesiredState))
		}) {
			return true
		}
	}
	return false
}

// awaitFormerHome makes the tasks of a volume wait while a writer on another node than its home node still holds a lease.
// Every task passes this check, so it does not matter how the home node has changed, or whether the writer's service exists.
func (p *pin) awaitFormerHome(v *store.View, vol *api.Volume) {
	if p.wait || vol.Type != api.DataVolume {
		return
	}
	for t := range v.Tasks.By(store.ByLeasedVolume, vol.Name) {
		if t.NodeID == vol.Home {
			continue
		}
		if r, ok := v.Revisions.Get(t.Revision); ok && api.HAVolume(&r.Spec) != "" {
			p.wait = true
			p.why = fmt.Sprintf("volume %s waits until the lease of its former home node %s has ended", vol.Name, nodeName(v, t.NodeID))
			return
		}
	}
}

// applyLeaseEnd marks the services that may have waited for a task's lease to be planned again; see awaitFormerHome.
func (t *leaderState) applyLeaseEnd(v *store.View, holder *api.Task) {
	for _, mounted := range holder.HomeVolumes() {
		if vol, ok := v.Volumes.One(store.ByName, mounted.Name); ok && vol.Home != holder.NodeID {
			t.applyVolume(v, store.Dirty{ID: vol.ID})
		}
	}
}

// holdBack makes a task that has not started wait again. A task without a node also returns its lease, because it may
// be prepared on a node that is not the home node yet.
func (t *task) holdBack() {
	n := t.edit()
	n.DesiredState = swarm.TaskStateReady
	n.Leased = n.Leased && n.NodeID != ""
}

// leaseOneOffs gives a lease to the fenced one-off tasks that were told to run. Their nodes do not start them before.
func (p *startPlanner) leaseOneOffs() {
	for _, t := range p.oneOffs.tasks {
		isDue := t.DesiredState == swarm.TaskStateRunning && t.NodeID != "" && !t.over()
		if isDue && !t.Leased && p.needsLease(t) && !p.heldByVolumes(t) && p.recoveryObstacle(t) == "" {
			t.edit().Leased = true
		}
	}
}

// recoveryObstacle describes the wait for leases that the managers before a disaster recovery may have granted, or returns "".
func (p *startPlanner) recoveryObstacle(t *task) string {
	end := p.recovered.Add(api.LeaseTermsOf(&p.revision(t).Spec).Free)
	if p.recovered.IsZero() || !p.needsLease(t) || !end.After(p.now) {
		return ""
	}
	p.replanAt(end)
	return "waits until " + clockTime(end) + ", when leases of the former managers have ended"
}

// endLeases revokes the lease from tasks that have definitely stopped.
func (p *startPlanner) endLeases() {
	if !p.fenced {
		return
	}
	for _, t := range p.oneOffs.tasks {
		p.endLease(t)
	}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			p.endLease(t)
		}
		if !p.sidecar() { // See replaceStoppedSidecars.
			p.replaceFenced(s)
		}
	}
}

// replaceFenced replaces the tasks that were stopped because their lease expired. That is not a failure of the task, so
// the restart policy does not apply. But the task of a job fails, because it may have done a part of its work.
func (p *startPlanner) replaceFenced(s *slot) {
	for _, t := range s.wanted() {
		if t.Status.State != swarm.TaskStateShutdown || !p.needsLease(t) {
			continue
		}
		if t.RunsOnce() {
			t.edit().Status.State = swarm.TaskStateFailed
			continue
		}
		t.stop()
		if p.service != nil && !p.service.Settings().Stopped && len(s.wanted()) == 0 {
			p.createReplacement(s, t)
		}
	}
}

func (p *startPlanner) endLease(t *task) {
	if !t.Leased || t.NodeID == "" {
		return
	}
	// Every final state except orphaned was reported by the task's node, so the container has definitely stopped.
	if t.over() && t.Status.State != swarm.TaskStateOrphaned {
		t.edit().Leased = false
		return
	}
	if end := p.leaseEnd(t.Task); end.After(p.now) {
		p.replanAt(end)
		return
	}
	n := t.edit()
	n.Leased = false
	if !t.over() {
		status := swarm.TaskStatus{
			Timestamp: p.now, State: swarm.TaskStateShutdown, Message: "shutdown", ContainerStatus: t.Status.ContainerStatus,
			Err: errNotRenewed,
		}
		n.SetStatus(status, &api.Reason{Code: api.ReasonLeaseExpired})
	}
}

const errNotRenewed = exclusivePrefix + "stopped because its node did not renew the lease"

// notRenewed reports whether a task's lease expired recently. A short lease expires before its node is marked
// DOWN, and the replacement task should not be placed on that node.
func (p *serviceView) notRenewed(t *task) bool {
	return t.StatusReason().Code == api.ReasonLeaseExpired && p.now.Sub(t.Status.Timestamp) < nodeFailureWindow
}
