package orchestrator

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// When a service with a pre-deploy command (api.BeforeLabel) is updated, the update's transaction stores the
// task for that command, together with a marker (the hold) that makes the update wait for the command. The
// planner never creates such a task, so a leader change cannot run the command twice. The planner only starts
// the task, keeps the service at its previous spec in the meantime, and lets the update proceed or fail
// according to the command's result.

// lostCommandWait is how long the node of a pre-deploy command may be down before the command's result counts
// as unknown. A node that returns within this time can still report the result.
const lostCommandWait = time.Minute

// held reports whether the service's new revision is waiting for its pre-deploy command.
func (p *serviceView) held() bool { return p.service != nil && p.service.Hold != nil }

// holds reports whether a task runs the pre-deploy command that the service is waiting for.
func (p *serviceView) holds(t *task) bool { return p.held() && p.service.Hold.Task == t.ID }

// replicas returns how many slots a replicated service should have now.
func (p *scalePlanner) replicas() int {
	if s := p.service; p.held() && s.Previous != nil {
		return api.Replicas(autoscale.Keep(*s.Previous, &s.Spec, p.now).Mode)
	}
	return api.Replicas(p.service.Spec.Mode)
}

// planBefore starts or stops the task of a pre-deploy command. A command that has already started keeps
// running after a newer update, and that update waits for it, because a half-finished migration is worse than
// a late one. A rollback stops the command.
func (p *oneOffPlanner) planBefore(t *task) {
	begun := t.DesiredState == swarm.TaskStateRunning
	if _, ended := p.commandResult(t); ended || !p.held() || !p.holds(t) && (!begun || t.NodeID == "") {
		if t.NodeID == "" && t.OneOff.Until.IsZero() {
			t.remove() // The task never ran, so no history is kept.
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

// awaitsItsTurn reports whether a task is a pre-deploy command that is not allowed to start yet. Such a task
// is not scheduled until it may start. Otherwise it could fail on its node, which would roll back the update
// of a stopped service or stop an earlier command.
func (t *task) awaitsItsTurn() bool {
	return t.OneOff != nil && t.OneOff.Kind == api.OneOffBefore && t.DesiredState == swarm.TaskStateReady
}

// earlierCommand returns the pre-deploy task of an earlier update that must finish before the task t can
// start, or nil.
func (p *serviceView) earlierCommand(t *task) *task {
	for _, o := range p.oneOffs.tasks {
		if o != t && o.OneOff.Kind == api.OneOffBefore && (p.stopping(o) || o.wanted() && !o.over()) {
			return o
		}
	}
	return nil
}

// commandResult reports whether the pre-deploy command of a task has finished or has been given up. If the
// command failed, it also returns the reason.
func (p *serviceView) commandResult(t *task) (failure string, ended bool) {
	until, n := t.OneOff.Until, p.node(t.NodeID)
	switch {
	case t.Status.State == swarm.TaskStateComplete:
		return "", true
	case t.over() && t.Status.Err != "":
		return t.Status.Err, true
	case !until.IsZero() && !until.After(p.now):
		limit := fmt.Sprintf("within %s (%s)", api.BeforeTimeout(p.revision(t).Spec.Labels), api.BeforeTimeoutLabel)
		if t.NodeID == "" {
			return "the command did not start " + limit + ": " + t.Status.Err, true
		}
		return "the command did not finish " + limit, true
	case t.over() || !t.wanted():
		return "the command was stopped", true
	case t.NodeID != "" && n == nil:
		return "the command's node has left the cluster, so its result is unknown", true
	case p.lostVolumes(t):
		return "the command's volumes have moved to another node", true
	case n != nil && n.Status.State == swarm.NodeStateDown && !n.HostUp:
		lost := n.DownSince.Add(lostCommandWait)
		if !lost.After(p.now) {
			return "node " + nameOf(n) + " is down, so the command's result is unknown", true
		}
		p.replanAt(lost)
	}
	if !until.IsZero() {
		p.replanAt(until)
	}
	return "", false
}

// followHold ends a service update's wait for its pre-deploy command when the command has finished. Until
// then, it reports in the update status what the update is waiting for.
func (p *rolloutPlanner) followHold() {
	if !p.held() {
		return
	}
	hold := p.service.Hold
	i := slices.IndexFunc(p.oneOffs.tasks, p.holds)
	failure, ended := hold.Failed, true
	switch {
	case failure != "":
	case i < 0:
		failure = "the command's task no longer exists"
	default:
		failure, ended = p.commandResult(p.oneOffs.tasks[i])
	}
	switch {
	case !ended:
		p.reportHold(p.holdMessage(p.oneOffs.tasks[i]))
	case failure == "":
		s := p.edit()
		EndHold(s, maps.Values(p.revisions), s.Revision)
		if p.rollout.Phase == api.RolloutWaiting {
			p.releaseRollout()
		}
	case hold.Failed != "":
		p.pauseHold(hold.Task, failure)
	default:
		p.failHold(failure)
	}
}

// blame describes a service update whose pre-deploy command has failed. It returns the last part of the
// update's status message, and the structured reason.
func blame(taskID, failure string) (string, api.Reason) {
	why := api.Reason{Code: api.ReasonBeforeFailed, Task: taskID, Cause: failure}
	return "due to failure or early termination of task " + taskID + api.BeforeFailed + failure, why
}

// pauseHold pauses a service update whose pre-deploy command has failed.
func (p *rolloutPlanner) pauseHold(taskID, failure string) {
	because, why := blame(taskID, failure)
	message := "update paused " + because
	if p.service.Settings().Stopped || p.rollout.Paused() && p.rollout.Message == message {
		return
	}
	switch {
	case !p.rollout.Busy():
		p.beginRollout(api.RolloutUpdate, message, why)
	case !p.rollout.Paused(): // The status of an update whose command has failed starts at the time of the failure.
		p.restartRollout(api.RolloutUpdate, message, why)
	}
	p.pauseRollout(message, why)
}

func (p *rolloutPlanner) holdMessage(t *task) (string, api.Reason) {
	why := api.Reason{Code: api.ReasonBeforeRunning}
	switch o := p.earlierCommand(t); {
	case o != nil && t.DesiredState == swarm.TaskStateReady:
		return fmt.Sprintf("%s, which starts when the command of an earlier update has finished (task %.12s)", api.BeforeWaits, o.ID), why
	case p.unschedulable(t):
		why.NoNode = t.Status.Err
	}
	return api.BeforeWaits + noNodeMessage(why.NoNode), why
}

// reportHold records in the rollout what it is waiting for. A stopped service keeps the rollout that has stopped it.
func (p *rolloutPlanner) reportHold(message string, why api.Reason) {
	switch {
	case p.service.Settings().Stopped:
	case p.rollout.Phase != api.RolloutWaiting:
		p.beginRollout(api.RolloutUpdate, message, why)
		p.holdRollout()
	case p.rollout.Message != message:
		p.describeRollout(message, why)
	}
}

// failHold rolls a service back to its previous spec after its pre-deploy command has failed. It does so
// regardless of the configured failure action, because no task has the new spec yet. If the rollback is not
// possible, the new spec stays blocked until the next update.
func (p *rolloutPlanner) failHold(failure string) {
	hold := *p.service.Hold
	because, why := blame(hold.Task, failure)
	if err := p.rollBack(rolledBack+because, why); err != nil {
		hold.Failed = failure
		if p.service.Previous != nil {
			hold.Failed += "; rolling back is not possible: " + err.Error()
		}
		p.edit().Hold = &hold
		p.pauseHold(hold.Task, hold.Failed)
		return
	}
	s := p.edit()
	EndHold(s, maps.Values(p.revisions), "")
	switch hold.Interrupted {
	case swarm.UpdateStateUpdating, swarm.UpdateStateRollbackStarted: // The interrupted update continues as a rollback.
	// The previous spec had failed too, so it must not be rolled out to more tasks.
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		p.pauseRollout(p.rollout.Message, why)
	default:
		p.completeRollout(p.rollout.Message, why)
	}
}

// EndHold ends a service's wait for its pre-deploy command. Every revision that was waiting is recorded as
// not having had a successful pre-deploy command. The exception is the revision named by the parameter ahead,
// which may now be rolled out.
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

// Unprepared reports whether a revision has a pre-deploy command that has not succeeded.
func Unprepared(s *api.Service, r *api.Revision) bool {
	return s.Hold != nil && r.Number >= s.Hold.Since || slices.Contains(s.Unprepared, r.ID)
}
