package service

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/autoscale"
)

// The transaction of an update stores the task for api.BeforeLabel, together with a hold on the service.
// Plans never create one, so no change of leaders can run a command twice. They start it, keep the
// service at its previous spec meanwhile, and end the hold by its result.

// lostCommandWait is how long the node of a command may be down before its result counts as unknown: a node
// that returns still knows it.
const lostCommandWait = time.Minute

// held reports whether the service's revision waits for its command.
func (p *planner) held() bool { return p.service != nil && p.service.Hold != nil }

// holds reports whether a task is the one that the service waits for.
func (p *planner) holds(t *task) bool { return p.held() && p.service.Hold.Task == t.ID }

// keepPrevious plans the slots of a service that is held: as its previous spec has them, and without an
// update. A new service has none.
func (p *planner) keepPrevious() {
	p.trimSlots()
	switch {
	case p.service.Previous == nil:
	case api.Global(p.service.Spec.Mode):
		p.scaleGlobal()
	default:
		p.scale()
	}
	p.restart()
}

// replicas returns how many slots a replicated service is to have now.
func (p *planner) replicas() int {
	if s := p.service; p.held() && s.Previous != nil {
		return api.Replicas(autoscale.Keep(*s.Previous, &s.Spec, p.now).Mode)
	}
	return api.Replicas(p.service.Spec.Mode)
}

// planBefore starts or stops the task of a command. One that has begun goes on after a newer update, which
// waits for it: half a migration is worse than a late one. A rollback stops it.
func (p *planner) planBefore(t *task) {
	begun := t.DesiredState == swarm.TaskStateRunning
	if _, ended := p.commandResult(t); ended || !p.held() || !p.holds(t) && (!begun || t.NodeID == "") {
		if t.NodeID == "" && t.OneOff.Until.IsZero() {
			t.remove() // no attempt was made
		} else {
			t.stop()
		}
		return
	}
	if p.heldByVolumes(t) || begun || p.service.Settings().Stopped || p.earlierCommand(t) != nil {
		return
	}
	n := t.edit()
	n.DesiredState, n.OneOff = swarm.TaskStateRunning, api.Clone(n.OneOff)
	n.OneOff.Until = p.now.Add(api.BeforeTimeout(p.service.Spec.Labels)).UTC()
	p.replanAt(n.OneOff.Until)
}

// awaitsItsTurn reports whether a task is that of a command that may not start yet. It gets no node until it
// may: it could fail there, and so take back the update of a stopped service, or stop an earlier command.
func (t *task) awaitsItsTurn() bool {
	return t.OneOff != nil && t.OneOff.Kind == api.OneOffBefore && t.DesiredState == swarm.TaskStateReady
}

// earlierCommand returns the task of an earlier update that has to end before another one starts.
func (p *planner) earlierCommand(t *task) *task {
	for _, o := range p.oneOffs.tasks {
		if o != t && o.OneOff.Kind == api.OneOffBefore && (p.stopping(o) || o.wanted() && !o.over()) {
			return o
		}
	}
	return nil
}

// commandResult reports whether the command of a task has ended or is given up, and why if it has failed.
func (p *planner) commandResult(t *task) (failure string, ended bool) {
	until, n := t.OneOff.Until, p.node(t.NodeID)
	switch {
	case t.Status.State == swarm.TaskStateComplete:
		return "", true
	case t.over() && t.Status.Err != "":
		return t.Status.Err, true
	case !until.IsZero() && !until.After(p.now):
		limit := fmt.Sprintf("within %s (%s)", api.BeforeTimeout(p.revision(t).Spec.Labels), api.BeforeTimeoutLabel)
		if t.NodeID == "" {
			return "it did not start " + limit + ": " + t.Status.Err, true
		}
		return "it did not end " + limit, true
	case t.over() || !t.wanted():
		return "it was stopped", true
	case t.NodeID != "" && n == nil:
		return "its node has left the cluster, and how far it got is not known", true
	case p.lostVolumes(t):
		return "its volumes have left its node", true
	case n != nil && n.Status.State == swarm.NodeStateDown && !n.HostUp:
		lost := n.DownSince.Add(lostCommandWait)
		if !lost.After(p.now) {
			return "node " + nameOf(n) + " is down, and how far it got is not known", true
		}
		p.replanAt(lost)
	}
	if !until.IsZero() {
		p.replanAt(until)
	}
	return "", false
}

// followHold ends the hold when its command has ended, and says until then what the update waits for.
func (p *planner) followHold() {
	if !p.held() {
		return
	}
	hold := p.service.Hold
	i := slices.IndexFunc(p.oneOffs.tasks, p.holds)
	failure, ended := hold.Failed, true
	switch {
	case failure != "":
	case i < 0:
		failure = "its task is gone"
	default:
		failure, ended = p.commandResult(p.oneOffs.tasks[i])
	}
	switch {
	case !ended:
		p.tellHold(swarm.UpdateStateUpdating, p.holdMessage(p.oneOffs.tasks[i]))
	case failure == "":
		s := p.edit()
		EndHold(s, maps.Values(p.revisions), s.Revision)
		s.UpdateStatus = nil // the update begins as any other
	case hold.Failed != "":
		p.tellHold(swarm.UpdateStatePaused, "update paused "+blame(hold.Task, failure))
	default:
		p.failHold(failure)
	}
}

func blame(taskID, failure string) string {
	return "due to failure or early termination of task " + taskID + api.BeforeFailed + failure
}

func (p *planner) holdMessage(t *task) string {
	switch o := p.earlierCommand(t); {
	case o != nil && t.DesiredState == swarm.TaskStateReady:
		return fmt.Sprintf("%s, which starts when that of an earlier update has ended (task %.12s)", api.BeforeWaits, o.ID)
	case p.unschedulable(t):
		return api.BeforeWaits + "; it waits for a node: " + t.Status.Err
	}
	return api.BeforeWaits
}

// tellHold sets the status of the update, unless it is so already. That of a stopped service says that.
func (p *planner) tellHold(state swarm.UpdateState, message string) {
	switch st := p.service.UpdateStatus; {
	case p.service.Settings().Stopped:
	case st == nil || st.State != state:
		p.status(state, message)
	case st.Message != message:
		p.edit().UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: st.StartedAt, Message: message}
	}
}

// failHold returns a service to its previous spec, whatever its failure action: no task has the new one.
// If it cannot, the hold stays until another update.
func (p *planner) failHold(failure string) {
	hold := *p.service.Hold
	because := blame(hold.Task, failure)
	if err := p.rollBack(rolledBack + because); err != nil {
		if hold.Failed = failure; p.service.Previous != nil {
			hold.Failed += "; rolling back is not possible: " + err.Error()
		}
		p.edit().Hold = &hold
		p.tellHold(swarm.UpdateStatePaused, "update paused "+blame(hold.Task, hold.Failed))
		return
	}
	s := p.edit()
	EndHold(s, maps.Values(p.revisions), "")
	switch hold.Interrupted {
	case swarm.UpdateStateUpdating, swarm.UpdateStateRollbackStarted: // it goes on, as a rollback
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused: // the previous spec has failed, too, and must not spread
		s.UpdateStatus.State = swarm.UpdateStateRollbackPaused
	default:
		s.UpdateStatus.State, s.UpdateStatus.CompletedAt = swarm.UpdateStateRollbackCompleted, s.UpdateStatus.StartedAt
	}
}

// EndHold ends the hold of a service. The revisions that have waited are noted as unprepared, except the one
// that goes ahead.
func EndHold(s *api.Service, revisions iter.Seq[*api.Revision], ahead string) {
	var unprepared []string
	for r := range revisions {
		if r.ID != ahead && Unprepared(s, r) {
			unprepared = append(unprepared, r.ID)
		}
	}
	slices.Sort(unprepared)
	s.Hold, s.Unprepared = nil, unprepared
}

// Unprepared reports whether a revision has a command before it that has not succeeded.
func Unprepared(s *api.Service, r *api.Revision) bool {
	return s.Hold != nil && r.Number >= s.Hold.Since || slices.Contains(s.Unprepared, r.ID)
}
