package orchestrator

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file has every change of a service's rollouts. A write to the service adds a rollout in its own transaction, so
// that its client can wait for that rollout at once. From then on, only the orchestrator changes the rollout.

// keptRollouts is how many rollouts a service keeps, so that a client still finds its own after a few newer ones.
const keptRollouts = 6

const updatingMessage = "update in progress"

// RequestRollout adds the rollout for a change of a service's spec. The orchestrator begins the rollout. If it is
// already clear that no task has to be replaced, the rollout finishes at once, which saves a second write.
func RequestRollout(s, old *api.Service, now time.Time) {
	r := api.Rollout{Kind: api.RolloutUpdate, Phase: api.RolloutPending}
	switch {
	case s.Settings().Stopped:
		r.Kind = api.RolloutStop
	case api.Job(s.Spec.Mode):
		r = unneeded(r, now)
	case old.Settings().Stopped:
		r = running(api.RolloutStart, startingMessage, api.Reason{Code: api.ReasonServiceStarting}, now)
	case s.Revision != old.Revision && IsAsleep(old) && api.Replicas(s.Spec.Mode) > 0:
		// No task is replaced, but the failure action must apply if the first task fails.
		r = running(api.RolloutUpdate, updatingMessage, api.Reason{Code: api.ReasonUpdating}, now)
	case s.Revision == old.Revision && s.RouteChange == nil && s.PortChange == nil && !old.Rollout().Unfinished():
		r = unneeded(r, now)
	}
	addRollout(s, old.Rollouts, r, now)
}

// RecordCreation gives a new service its first rollout.
func RecordCreation(s *api.Service, now time.Time) {
	r := api.Rollout{Kind: api.RolloutCreate, StartedAt: now}
	addRollout(s, nil, finished(r, api.RolloutUnneeded, now), now)
}

// RequestRollback is like RequestRollout, for a change that returns to an earlier spec.
func RequestRollback(s, old *api.Service, message string, why api.Reason, now time.Time) {
	if api.Job(s.Spec.Mode) {
		RequestRollout(s, old, now)
		return
	}
	addRollout(s, old.Rollouts, running(api.RolloutRollback, message, why, now), now)
}

// RequestRolloutAfterCommand is like RequestRollout, for a change that waits for its pre-deploy command. It replaces
// the rollout that the same change has requested before. old is nil for a new service.
func RequestRolloutAfterCommand(s, old *api.Service, now time.Time) {
	var earlier api.Rollouts
	if old != nil {
		earlier = old.Rollouts
	}
	r := running(api.RolloutUpdate, api.BeforeWaits, api.Reason{Code: api.ReasonBeforeRunning}, now)
	r.Phase = api.RolloutWaiting
	addRollout(s, earlier, r, now)
}

// ContinueRollout makes a change part of the rollout that the service had before. It replaces the rollout that the
// same change has requested.
func ContinueRollout(s, old *api.Service) {
	s.SetRollouts(old.Rollouts)
	if r := *s.Rollout(); r.Unfinished() {
		r.Revision = s.Revision
		replaceRollout(s, r)
	}
}

// RecordAbortedCanary adds the end of a canary to the rollouts of its stable service.
func RecordAbortedCanary(stable *api.Service, why string, now time.Time) {
	r := running(api.RolloutCanary, "new version ended: "+why, api.Reason{Code: api.ReasonCanaryEnded}, now)
	addRollout(stable, stable.Rollouts, finished(r, api.RolloutAborted, now), now)
}

// skipRollout finishes the service's rollout, if there is one, as one that had nothing to do.
func skipRollout(s *api.Service, now time.Time) {
	if r := s.Rollout(); r.Unfinished() {
		replaceRollout(s, unneeded(*r, now))
	}
}

// addRollout gives a service a new current rollout after the earlier ones, and finishes the last of these.
func addRollout(s *api.Service, earlier api.Rollouts, r api.Rollout, now time.Time) {
	// The service's version differs between writes, and the last ID differs between the rollouts of one write.
	r.ID, r.Revision = api.DerivedRolloutID(s.ID, s.Version, earlier.Current().ID), s.Revision
	all := slices.Clone(earlier[max(0, len(earlier)+1-keptRollouts):])
	if last := all.Current(); last.Unfinished() {
		*last = finished(*last, resultBefore(last, r.Kind), now)
	}
	s.SetRollouts(append(all, r))
}

// resultBefore returns the result of an unfinished rollout that a rollout of the given kind follows.
func resultBefore(r *api.Rollout, next api.RolloutKind) api.RolloutResult {
	switch {
	case r.Kind == api.RolloutUpdate && next == api.RolloutRollback:
		return api.RolloutRolledBack
	case r.Paused():
		return api.RolloutFailed
	}
	return api.RolloutSuperseded
}

// replaceRollout stores a changed copy of the service's current rollout. The rollout stays part of its release.
func replaceRollout(s *api.Service, r api.Rollout) {
	all := slices.Clone(s.Rollouts)
	r.Release = all.Current().Release
	*all.Current() = r
	s.SetRollouts(all)
}

func running(kind api.RolloutKind, message string, why api.Reason, now time.Time) api.Rollout {
	return api.Rollout{Kind: kind, Phase: api.RolloutRunning, StartedAt: now, Message: message, Reason: why}
}

func finished(r api.Rollout, result api.RolloutResult, now time.Time) api.Rollout {
	r.Phase, r.Result, r.EndedAt = api.RolloutFinished, result, now
	return r
}

func unneeded(r api.Rollout, now time.Time) api.Rollout {
	return finished(api.Rollout{ID: r.ID, Kind: r.Kind, Revision: r.Revision}, api.RolloutUnneeded, now)
}

// rolloutPlanner runs the current rollout: it waits for the pre-deploy command, replaces or stops tasks, and records the
// phase and the result.
type rolloutPlanner struct {
	*draft
	progress *rolloutView
}

// setRollout changes the current rollout in the plan.
func (p *rolloutPlanner) setRollout(r api.Rollout) {
	replaceRollout(p.edit(), r)
	p.rollout = p.service.Rollout()
}

// beginRollout begins the rollout that a write has requested. If there is none, it begins a new rollout, for example
// because a node has returned with an outdated task.
func (p *rolloutPlanner) beginRollout(kind api.RolloutKind, message string, why api.Reason) {
	if p.rollout.Phase == api.RolloutPending {
		p.restartRollout(kind, message, why)
		return
	}
	s := p.edit()
	addRollout(s, s.Rollouts, running(kind, message, why, p.now), p.now)
	p.rollout = s.Rollout()
}

// restartRollout lets the current rollout run from now on. The rollout keeps its ID, because a client may be waiting for it.
func (p *rolloutPlanner) restartRollout(kind api.RolloutKind, message string, why api.Reason) {
	r := running(kind, message, why, p.now)
	r.ID, r.Revision = p.rollout.ID, p.service.Revision
	p.setRollout(r)
}

// describeRollout changes the message and the reason of the current rollout, but not its phase.
func (p *rolloutPlanner) describeRollout(message string, why api.Reason) {
	r := *p.rollout
	r.Message, r.Reason, r.Remark = message, why, ""
	p.setRollout(r)
}

// holdRollout lets the current rollout wait for its pre-deploy command.
func (p *rolloutPlanner) holdRollout() {
	r := *p.rollout
	r.Phase = api.RolloutWaiting
	p.setRollout(r)
}

// releaseRollout lets a rollout whose pre-deploy command has succeeded begin like any other.
func (p *rolloutPlanner) releaseRollout() {
	p.setRollout(api.Rollout{ID: p.rollout.ID, Kind: api.RolloutUpdate, Phase: api.RolloutPending, Revision: p.service.Revision})
}

// pauseRollout records that the current rollout has failed.
func (p *rolloutPlanner) pauseRollout(message string, why api.Reason) {
	r := *p.rollout
	r.Phase, r.Result = api.RolloutPaused, api.RolloutFailed
	r.Message, r.Reason, r.Remark = message, why, ""
	p.setRollout(r)
}

// completeRollout records that the current rollout has succeeded.
func (p *rolloutPlanner) completeRollout(message string, why api.Reason) {
	r := finished(*p.rollout, api.RolloutSucceeded, p.now)
	r.Message, r.Reason, r.Remark = message, why, ""
	p.setRollout(r)
}

// skipPendingRollout finishes a requested rollout that the plan has had no reason to begin.
func (p *rolloutPlanner) skipPendingRollout() {
	if p.rollout.Phase == api.RolloutPending {
		p.setRollout(unneeded(*p.rollout, p.now))
	}
}
