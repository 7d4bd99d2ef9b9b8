package orchestrator

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// The planner gives the lease (see fencing.go) of an exclusive service to one task at a time. That lease belongs to the
// service's name, so it also applies between a removed service and a new service with the same name.

// WhyConcurrent says what in a spec can make several of its tasks run at the same time, and how to change that. It
// returns "" for a service that runs one task after another.
func WhyConcurrent(s *swarm.ServiceSpec) string {
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	switch scale := s.Labels[api.AutoscaleLabel]; {
	case Scheduled(s) || api.Job(s.Mode):
		return "it is a job: leave the label out, or use a replicated service without a schedule"
	case api.Global(s.Mode):
		return "it is global: use a replicated service with 1 replica"
	case scale != "" && scale != "0-1":
		return fmt.Sprintf("it has %s=%s: use 0-1, or leave that label out", api.AutoscaleLabel, scale)
	case s.Labels[api.AutoscaleScheduleLabel] != "":
		return fmt.Sprintf("it has %s: leave that label out", api.AutoscaleScheduleLabel)
	case api.Replicas(s.Mode) > 1:
		return fmt.Sprintf("it asks for %d replicas: use 1 or 0", api.Replicas(s.Mode))
	case startsFirst(s.UpdateConfig):
		return "its update order is start-first: use --update-order stop-first"
	case startsFirst(s.RollbackConfig):
		return "its rollback order is start-first: use --rollback-order stop-first"
	}
	return ""
}

// isExclusive reports whether a task of a revision may run only while no other task of the service runs. The single
// writer of a highly available volume is exclusive without the label. That depends on the service and not on the
// revision, because scaling replaces no task.
func (p *serviceView) isExclusive(spec *swarm.ServiceSpec) bool {
	if api.HasExclusiveLabel(spec) {
		return true
	}
	if api.HAVolume(spec) == "" || p.service == nil || sharesLease(&p.service.Spec) {
		return false
	}
	return !p.held() || p.service.Previous == nil || !sharesLease(p.service.Previous)
}

func (p *serviceView) exclusiveTask(t *task) bool { return p.isExclusive(&p.revision(t).Spec) }

// keepsLease reports whether an exclusive task on a node that is DOWN may continue if the node returns before the lease
// expires. Its replacement could not start any sooner anyway, and is prepared in the meantime.
func (p *serviceView) keepsLease(t *task) bool {
	if !p.exclusive || !t.Leased || t.over() || !p.nodeLost(t) {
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
	if !p.fenced && len(p.namesakes) == 0 {
		return false
	}
	why := cmp.Or(p.leaseObstacle(t), p.recoveryObstacle(t))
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
		if o.Leased || alone && !o.fenced && p.runsWithoutLease(o.Task) {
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
			if o != t && (leased || alone && !p.needsLease(o) && p.runsWithoutLease(o.Task)) {
				return p.waitingFor(o.Task, "")
			}
		}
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
