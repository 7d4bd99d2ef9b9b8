package service

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// A task of an exclusive revision runs only while it has the lease (Task.Leased), which a plan
// gives to one task at a time. The lease belongs to the service's name, so that it also holds
// between a removed service and a new one. It ends when the task's node reports that the
// container has ended, or has not renewed it for so long that it must have killed the container.

// MayStillRun reports whether a task of an exclusive service may be running, whatever its status
// and that of its node say. Once it is false for a task that was told to run, it stays so.
func MayStillRun(t *api.Task) bool { return t.Leased }

// exclusiveTask reports whether a task runs only with the lease.
func (p *planner) exclusiveTask(t *task) bool { return api.Exclusive(&p.revision(t).Spec) }

// needsLease reports whether the service is exclusive, or still has tasks from when it was.
func (p *planner) needsLease() bool {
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

// endLeases takes the lease from tasks that have certainly stopped, and replaces those that were
// stopped for lack of it. That is no failure of theirs, so the restart policy has no say.
func (p *planner) endLeases() {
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

func (p *planner) endLease(t *task) {
	if t.over() && t.Status.State != swarm.TaskStateOrphaned { // all other ends are reports of its node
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
		n.Status = swarm.TaskStatus{
			Timestamp: p.now, State: swarm.TaskStateShutdown, Message: "shutdown", ContainerStatus: t.Status.ContainerStatus,
			Err: errNotRenewed,
		}
	}
}

const errNotRenewed = exclusivePrefix + "stopped because its node did not renew the lease"

// notRenewed reports whether a task's lease ran out a moment ago. A short lease does that before its
// node is DOWN, and the replacement should not go there.
func (p *planner) notRenewed(t *task) bool {
	return t.Status.Err == errNotRenewed && p.now.Sub(t.Status.Timestamp) < nodeFailureWindow
}

// keepsLease reports whether a task on a node that is DOWN goes on if the node returns before the
// lease ends. Its replacement could not start any sooner, and is prepared meanwhile.
func (p *planner) keepsLease(t *task) bool {
	if !t.Leased || t.over() || !p.nodeLost(t) {
		return false
	}
	n := p.node(t.NodeID)
	return n != nil && scheduler.Eligible(n, p.request(t.Revision))
}

// takesOver reports whether a replacement lacks nothing but the end of the outgoing task.
func (p *planner) takesOver(next *task) bool {
	return p.exclusive && next.Status.State == swarm.TaskStateReady
}

// exclusivePrefix begins the messages about leases in a task's status.
const exclusivePrefix = "exclusive: "

// waitsForLease reports whether a task must not run yet because another one may still do so,
// and says that in its status.
func (p *planner) waitsForLease(t *task) bool {
	if !p.exclusive && len(p.namesakes) == 0 {
		return false
	}
	why := p.leaseObstacle(t)
	// A task without a node has the scheduler's reason, and one that pulls its image the progress.
	free := t.Status.Err == "" || strings.HasPrefix(t.Status.Err, exclusivePrefix) || why != "" && inBackoff(t.Task)
	if why != "" {
		why = exclusivePrefix + why
	}
	if free && t.NodeID != "" && t.Status.Err != why {
		t.edit().Status.Err = why
	}
	return why != ""
}

// leaseObstacle returns what a task waits for; "" if it may run.
func (p *planner) leaseObstacle(t *task) string {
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
			// The end of a lease is stored before the next one begins: steps of a plan can fail one by one.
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

// runsWithoutLease reports whether a task that is not exclusive may be running. On a node that is
// DOWN nothing stops it, so only the removal of the node ends the wait.
func (p *planner) runsWithoutLease(t *api.Task) bool {
	switch {
	case api.Terminal(t.Status.State) || t.DesiredState == swarm.TaskStateReady:
		return false
	case t.NodeID == "":
		return t.DesiredState == swarm.TaskStateRunning
	}
	return p.node(t.NodeID) != nil
}

// waitingFor says until when a task waits for another one.
func (p *planner) waitingFor(o *api.Task, whose string) string {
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
