package orchestrator

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/rules/scheduler"
)

// A task of an exclusive service runs only while it holds the lease (Task.Leased), and the planner gives the
// lease to one task at a time. The lease belongs to the service's name, so it also applies between a removed
// service and a new service with the same name. The lease ends when the task's node reports that the
// container has exited, or when the node has not renewed the lease for so long that it must have killed the
// container.

// MayStillRun reports whether a task of an exclusive service may be running, regardless of the status of the
// task and of its node. Once it returns false for a task that was told to run, it never returns true again.
func MayStillRun(t *api.Task) bool { return t.Leased }

// exclusiveTask reports whether a task may run only while it holds the service's lease.
func (p *startPlanner) exclusiveTask(t *task) bool { return api.Exclusive(&p.revision(t).Spec) }

// needsLease reports whether the service is exclusive, or still has tasks from when it was.
func (p *startPlanner) needsLease() bool {
	if p.service != nil && api.Exclusive(&p.service.Spec) {
		return true
	}
	for _, r := range p.revisions {
		if api.Exclusive(&r.Spec) && slices.ContainsFunc(p.tasks, func(t *api.Task) bool {
			return t.Revision == r.ID && (t.Leased || !api.Before(swarm.TaskStateRunning, t.DesiredState))
		}) {
			return true
		}
	}
	return false
}

// endLeases revokes the lease from tasks that have definitely stopped, and replaces tasks that were stopped
// because their lease expired. That is not a failure of the task, so the restart policy does not apply.
func (p *startPlanner) endLeases() {
	if !p.exclusive {
		return
	}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.Leased && t.NodeID != "" {
				p.endLease(t)
			}
		}
		for _, t := range s.wanted() {
			if t.Status.State != swarm.TaskStateShutdown || !p.exclusiveTask(t) {
				continue
			}
			t.stop()
			if p.service != nil && !p.service.Settings().Stopped && len(s.wanted()) == 0 {
				p.createReplacement(s, t)
			}
		}
	}
}

func (p *startPlanner) endLease(t *task) {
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

// keepsLease reports whether a task on a node that is DOWN may continue if the node returns before the lease
// expires. Its replacement could not start any sooner anyway, and is prepared in the meantime.
func (p *serviceView) keepsLease(t *task) bool {
	if !t.Leased || t.over() || !p.nodeLost(t) {
		return false
	}
	n := p.node(t.NodeID)
	return n != nil && scheduler.Eligible(n, p.request(t.Revision))
}

// takesOver reports whether the replacement task of an exclusive service, which runs at most one task at a
// time, is ready and only waits for the old task to stop.
func (p *serviceView) takesOver(next *task) bool {
	return p.exclusive && next.Status.State == swarm.TaskStateReady && !next.HasUnpreparedSidecar()
}

// exclusivePrefix is the prefix of the messages about leases in a task's status.
const exclusivePrefix = "exclusive: "

// waitsForLease reports whether a task must not start yet because another task of the exclusive service may
// still be running. It records the reason in the task's status.
func (p *startPlanner) waitsForLease(t *task) bool {
	if !p.exclusive && len(p.namesakes) == 0 {
		return false
	}
	why := p.leaseObstacle(t)
	// Do not overwrite other messages: an unscheduled task shows the scheduler's reason, and a task that is
	// pulling its image shows the progress.
	free := t.Status.Err == "" || t.StatusReason().Code == api.ReasonWaitsForLease || why != "" && inBackoff(t.Task)
	if why != "" {
		why = exclusivePrefix + why
	}
	if free && t.NodeID != "" && t.Status.Err != why {
		t.edit().SetError(why, api.Reason{Code: api.ReasonWaitsForLease})
	}
	return why != ""
}

// leaseObstacle describes what a task must wait for before it can get the lease, or returns "" if the task may run.
func (p *startPlanner) leaseObstacle(t *task) string {
	alone := p.exclusiveTask(t)
	for _, o := range p.namesakes {
		if o.Leased || alone && !o.exclusive && p.runsWithoutLease(o.Task) {
			return p.waitingFor(o.Task, " of the removed service")
		}
	}
	if !p.exclusive {
		return ""
	}
	for _, s := range p.slots {
		for _, o := range s.tasks {
			// The end of a lease must be stored before the next lease is granted, because the steps of a plan
			// can fail individually.
			leased := o.Leased || o.before != nil && o.before.Leased
			if o != t && (leased || alone && !p.exclusiveTask(o) && p.runsWithoutLease(o.Task)) {
				return p.waitingFor(o.Task, "")
			}
		}
	}
	if end := p.recovered.Add(api.LeaseTermsOf(&p.revision(t).Spec).Free); alone && !p.recovered.IsZero() && end.After(p.now) {
		p.replanAt(end)
		return "waits until " + clockTime(end) + ", when leases of the former managers have ended"
	}
	return ""
}

// runsWithoutLease reports whether a non-exclusive task may be running. Nothing stops such a task on a node
// that is DOWN, so in that case only removing the node ends the wait.
func (p *startPlanner) runsWithoutLease(t *api.Task) bool {
	switch {
	case api.Terminal(t.Status.State) || t.DesiredState == swarm.TaskStateReady:
		return false
	case t.NodeID == "":
		return t.DesiredState == swarm.TaskStateRunning
	}
	return p.node(t.NodeID) != nil
}

// waitingFor returns the status message for a task that is waiting for the task o to stop.
func (p *startPlanner) waitingFor(o *api.Task, whose string) string {
	which := fmt.Sprintf("task %.12s%s", o.ID, whose)
	n := p.node(o.NodeID)
	down := n != nil && n.Status.State == swarm.NodeStateDown
	switch {
	case o.Leased && down:
		return fmt.Sprintf("waits until %s, when the lease of %s ends: %s is down", clockTime(p.leaseEnd(o)), which, nameOf(n))
	case o.Leased && n == nil && o.NodeID != "":
		return fmt.Sprintf("waits until %s, when the lease of %s ends: its node was removed", clockTime(p.leaseEnd(o)), which)
	case down && !api.Terminal(o.Status.State):
		return fmt.Sprintf("%s started without a lease, and may still run on %s, which is down; if that host is off: shoal node rm --force %[2]s", which, nameOf(n))
	}
	return fmt.Sprintf("waits until %s has stopped", which)
}

func clockTime(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }
