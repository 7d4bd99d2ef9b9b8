package health

import (
	"cmp"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Update is the status of a service's last update or rollback, with its reason. It is the zero value if there is none.
type Update struct {
	swarm.UpdateStatus
	Reason api.Reason
}

// NewUpdate returns the status of a service update, given the status as API clients see it, which may be nil.
// reason is the machine-readable reason that the API returned with that status, or nil.
func NewUpdate(status *swarm.UpdateStatus, reason *api.Reason) Update {
	if status == nil {
		return Update{}
	}
	return Update{UpdateStatus: *status, Reason: *cmp.Or(reason, &api.Reason{})}
}

// StoredUpdate describes the update of a service as the managers store it.
func StoredUpdate(s *api.Service) Update { return NewUpdate(s.UpdateStatus, s.UpdateReason) }

// InProgress reports whether an update or rollback is in progress.
func (u Update) InProgress() bool {
	return u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted
}

// Paused reports whether an update or rollback has failed, and waits for a user.
func (u Update) Paused() bool {
	return u.State == swarm.UpdateStatePaused || u.State == swarm.UpdateStateRollbackPaused
}

// Rollback reports whether the status is that of a rollback, in any state.
func (u Update) Rollback() bool {
	return u.State == swarm.UpdateStateRollbackStarted || u.State == swarm.UpdateStateRollbackPaused ||
		u.State == swarm.UpdateStateRollbackCompleted
}

// Failed reports whether an update has ended without giving all tasks the new spec: it is paused, or was rolled back.
func (u Update) Failed() bool { return u.Paused() || u.State == swarm.UpdateStateRollbackCompleted }

// RolledBackAutomatically reports whether a rollback has completed that was the cluster's decision, not a user's.
func (u Update) RolledBackAutomatically() bool {
	return u.State == swarm.UpdateStateRollbackCompleted && u.Reason.Code != api.ReasonRollbackCompleted
}

// CompletedWithFailures reports whether an update has continued to its end although new tasks failed. Whether it has
// succeeded then depends on the tasks; see WatchUpdate.
func (u Update) CompletedWithFailures() bool {
	return u.State == swarm.UpdateStateCompleted && u.Reason.Failures > 0
}

// BeforeRuns reports whether a service update is waiting for its pre-update command (api.BeforeLabel) to finish.
func (u Update) BeforeRuns() bool { return u.Reason.Code == api.ReasonBeforeRunning }

// BeforeFailed reports whether the service's pre-update command (api.BeforeLabel) has failed. The update's
// status reason then contains the ID of the command's task and the error.
func (u Update) BeforeFailed() bool { return u.Reason.Code == api.ReasonBeforeFailed }

// BeforeStuck reports whether a service's update is paused until its failed pre-update command is retried.
func (u Update) BeforeStuck() bool { return u.BeforeFailed() && u.State == swarm.UpdateStatePaused }

// PreparationFailed reports whether an update is paused because its new tasks could not be prepared. The
// managers do not retry such an update automatically. A manual retry does not stop any running task unless
// the cause has been fixed.
func (u Update) PreparationFailed() bool { return u.Paused() && u.Reason.OldTaskKept }

// OfUpdate returns the health of a service update. A finished update always counts as healthy, because any
// remaining problem shows in the health of the service's tasks.
func OfUpdate(u Update) Verdict {
	switch {
	case u.State == swarm.UpdateStatePaused:
		return Verdict{api.Waiting, fmt.Sprintf("the update is paused: %s. Go on with another update, or back with a rollback", u.Message)}
	case u.State == swarm.UpdateStateRollbackPaused:
		return Verdict{api.Waiting, "the rollback is paused: " + u.Message}
	case u.InProgress():
		return Verdict{api.Updating, u.Message}
	}
	return Verdict{Condition: api.Healthy}
}
