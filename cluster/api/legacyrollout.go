package api

import (
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Release 0.4.0 has no rollouts. Its managers continue an update from UpdateStatus, identify the update by its start
// time, and drop Service.Rollouts and RouteBlame.Rollout from every service that they write. This file adapts to that.

// AdoptRollouts returns the rollouts of a service, given the rollouts, the status and the reason that were stored or
// sent with it. If the status does not come from these rollouts, release 0.4.0 or older has written it. The result is
// then one rollout that is made from the status, and has the same ID on every manager and client.
func AdoptRollouts(known Rollouts, status *swarm.UpdateStatus, reason *Reason) Rollouts {
	if isDerived(status, known) {
		return known
	}
	if status == nil {
		return nil
	}
	r := Rollout{Kind: RolloutUpdate, Message: status.Message, Reason: UpdateStatusReason(status, reason)}
	if status.StartedAt != nil {
		r.StartedAt = *status.StartedAt
	}
	if status.CompletedAt != nil {
		r.EndedAt = *status.CompletedAt
	}
	r.ID = adoptedID(r.StartedAt)
	r.Remark = legacyRemark(r.Message)
	switch status.State {
	case swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, swarm.UpdateStateRollbackCompleted:
		r.Kind = RolloutRollback
	}
	switch status.State {
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		r.Phase, r.Result = RolloutPaused, RolloutFailed
	case swarm.UpdateStateCompleted, swarm.UpdateStateRollbackCompleted:
		r.Phase, r.Result = RolloutFinished, RolloutSucceeded
	default:
		r.Phase = RolloutRunning
	}
	switch r.Reason.Code {
	case ReasonBeforeRunning:
		r.Phase = RolloutWaiting
	case ReasonServiceStopping, ReasonServiceStopped:
		r.Kind = RolloutStop
	case ReasonServiceStarting, ReasonServiceStarted:
		r.Kind = RolloutStart
	case ReasonCanaryEnded:
		r.Kind, r.Result = RolloutCanary, RolloutAborted
	case ReasonScheduled, ReasonNoSchedule:
		return known // The API shows the schedule of a job in place of the status.
	}
	return Rollouts{r}
}

// legacyRemark returns the end of a status message that says that the update waits for a node, or for nodes to come back.
func legacyRemark(message string) string {
	if i := strings.Index(message, "; it waits for a node: "); i >= 0 {
		return message[i:]
	}
	last := message[max(0, strings.LastIndex(message, "; ")):]
	if last == "; 1 task is updated when its node is back" || strings.HasSuffix(last, " tasks are updated when their nodes are back") {
		return last
	}
	return ""
}

// isDerived reports whether a status is that of the current rollout.
func isDerived(status *swarm.UpdateStatus, l Rollouts) bool {
	if len(l) == 0 {
		return status == nil
	}
	if status == nil {
		return !l.Current().Begun()
	}
	return status.State == l.Current().UpdateState() && status.Message == l.Current().Message
}

// SameRollout reports whether two statuses of a service describe the same rollout. It is for clients that have not got
// the ID of their rollout.
func SameRollout(a, b *swarm.UpdateStatus) bool {
	return a != nil && b != nil && a.StartedAt != nil && b.StartedAt != nil && adoptedID(*a.StartedAt) == adoptedID(*b.StartedAt)
}

func adoptedID(started time.Time) string {
	return DerivedRolloutID(started.Unix(), started.Nanosecond())
}

// IsAdopted reports whether release 0.4.0 has written the rollout last. That release knows a rollout by its start time.
func (r *Rollout) IsAdopted() bool { return r.ID == adoptedID(r.StartedAt) }

// RolloutID returns the ID of the rollout whose tasks are to blame.
func (b *RouteBlame) RolloutID() string {
	if b.Rollout == "" {
		return adoptedID(b.Update)
	}
	return b.Rollout
}
