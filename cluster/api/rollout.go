package api

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// RolloutHeader is the HTTP response header that names the rollout that a write to a service has started. Clients find
// the rollout with that ID in ServiceWithReason.Rollouts.
const RolloutHeader = "Shoal-Rollout"

// Rollout is the record of one change to the tasks of a service, such as an update or a rollback. It is part of the
// stored service, so it changes atomically with the spec.
type Rollout struct {
	ID     string
	Kind   RolloutKind
	Phase  RolloutPhase
	Result RolloutResult `json:",omitempty"` // Result is empty until the rollout is paused or has finished.
	// Revision is the ID of the revision that the rollout gives to the tasks, if that is known.
	Revision string `json:",omitempty"`
	// Release is the ID of the stack's release whose deployment has requested the rollout, if any.
	Release string `json:",omitempty"`
	// StartedAt is zero if an update has had no work to do so far. EndedAt is set when it finishes.
	StartedAt time.Time `json:",omitzero"`
	EndedAt   time.Time `json:",omitzero"`
	// Message describes the progress or the result to people, and Reason describes it to programs.
	Message string `json:",omitempty"`
	Reason  Reason `json:",omitzero"`
	// Remark is the end of Message, if that describes something that will pass, such as the wait for a node.
	Remark string `json:",omitempty"`
	// Unplaced is the number of replicas that had no node before the rollout. It does not wait for that many.
	Unplaced int `json:",omitempty"`
	// OldTasks is set if an update of a service with ComposeLabel has found running tasks.
	OldTasks *OldTasks `json:",omitempty"`
}

// RolloutKind says what a rollout does. Later releases may add values.
type RolloutKind string

// The kinds of rollouts.
const (
	// RolloutCreate records the creation of a service. It has no earlier task to replace, keep or return to, so it
	// finishes at once as RolloutUnneeded, and has no UpdateStatus. The service's tasks show whether it runs.
	RolloutCreate   RolloutKind = "create"
	RolloutUpdate   RolloutKind = "update"
	RolloutRollback RolloutKind = "rollback"
	RolloutStop     RolloutKind = "stop"
	RolloutStart    RolloutKind = "start"
	// RolloutCanary records that the service's canary was aborted. No task of the service itself has changed.
	RolloutCanary RolloutKind = "canary"
)

// RolloutPhase says how far a rollout has come. Later releases may add values.
type RolloutPhase string

// The phases of a rollout.
const (
	RolloutPending  RolloutPhase = "pending"  // The orchestrator has not looked at the tasks yet.
	RolloutWaiting  RolloutPhase = "waiting"  // The pre-deploy command (BeforeLabel) has to succeed first.
	RolloutRunning  RolloutPhase = "running"  // Tasks are being replaced, stopped or started.
	RolloutPaused   RolloutPhase = "paused"   // The rollout has failed, and no task is replaced until the next rollout.
	RolloutFinished RolloutPhase = "finished" // The record does not change any more.
)

// RolloutResult says how a rollout has ended. Later releases may add values.
type RolloutResult string

// The results of a rollout.
const (
	// RolloutSucceeded includes failures that the service tolerates. Reason.Failures counts them.
	RolloutSucceeded RolloutResult = "succeeded"
	// RolloutUnneeded means that no task had to be replaced, for example because the service was only scaled. It is
	// also the result for a job, whose runs have results of their own.
	RolloutUnneeded   RolloutResult = "unneeded"
	RolloutFailed     RolloutResult = "failed"
	RolloutRolledBack RolloutResult = "rolled-back" // The next rollout is the rollback, and its Reason says why.
	RolloutSuperseded RolloutResult = "superseded"  // The next rollout has taken over before this one had a result.
	RolloutAborted    RolloutResult = "aborted"     // This is the result of every RolloutCanary.
)

// Unfinished reports whether the rollout is pending, in progress or paused. Like the other methods that ask, it returns
// false for the zero value.
func (r *Rollout) Unfinished() bool { return r.Phase != "" && r.Phase != RolloutFinished }

// InProgress reports whether the rollout has begun, and has no result yet.
func (r *Rollout) InProgress() bool { return r.Phase == RolloutWaiting || r.Phase == RolloutRunning }

// Paused reports whether the rollout has failed, and waits for a user.
func (r *Rollout) Paused() bool { return r.Phase == RolloutPaused }

// Busy reports whether the rollout is in progress or paused, so that tasks of several revisions may be running.
func (r *Rollout) Busy() bool { return r.InProgress() || r.Paused() }

// Begun reports whether the rollout has had any work to do so far.
func (r *Rollout) Begun() bool {
	return r.Phase != "" && r.Phase != RolloutPending && r.Result != RolloutUnneeded
}

// Is reports whether the rollout has a kind and is in a phase.
func (r *Rollout) Is(kind RolloutKind, phase RolloutPhase) bool {
	return r.Kind == kind && r.Phase == phase
}

// WithRemark returns a copy of the rollout whose message ends with another remark, or with none.
func (r Rollout) WithRemark(remark string) Rollout {
	r.Message = strings.TrimSuffix(r.Message, r.Remark) + remark
	r.Remark = remark
	return r
}

// markLen is how many characters at the end of a task's ID are those of its rollout's ID. The others have 100 random
// bits. A field would make each of up to a million tasks larger.
const markLen = 5

func (r *Rollout) mark() string { return r.ID[max(0, len(r.ID)-markLen):] }

// TaskID turns a new random ID into that of a task that is created during the rollout.
func (r *Rollout) TaskID(random string) string {
	if !r.Unfinished() {
		return random
	}
	return random[:min(len(random), idLen-markLen)] + r.mark()
}

// Created reports whether a stored task was created during the rollout. The task's ID says so, even if the clock has
// been set back since the rollout began. The creation time decides only for a task whose creator did not know the
// rollout's ID: the plan that then went on to begin the rollout.
func (r *Rollout) Created(t *Task) bool {
	return r.ID != "" && (strings.HasSuffix(t.ID, r.mark()) || !t.CreatedAt.Before(r.StartedAt))
}

// DerivedRolloutID returns an ID that depends only on the given values, so that planning remains a pure function.
func DerivedRolloutID(values ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, values...))
	return formatID([16]byte(sum[:16]))
}

// Rollouts lists the latest rollouts of a service, oldest first. All but the last have finished.
type Rollouts []Rollout

// Current returns the last rollout, or a zero value if there is none. The caller must not change it.
func (l Rollouts) Current() *Rollout {
	if len(l) == 0 {
		return &Rollout{}
	}
	return &l[len(l)-1]
}

// From returns the rollouts that began with the one that has the ID, or nil if the list does not have that ID.
func (l Rollouts) From(id string) Rollouts {
	if i := slices.IndexFunc(l, func(r Rollout) bool { return r.ID == id }); i >= 0 {
		return l[i:]
	}
	return nil
}

// FromRelease returns the rollouts that began with the first one of a release, or nil if the list has none of that release.
func (l Rollouts) FromRelease(id string) Rollouts {
	if i := slices.IndexFunc(l, func(r Rollout) bool { return r.Release == id }); i >= 0 && id != "" {
		return l[i:]
	}
	return nil
}

// Rollout returns the service's current rollout, or a zero value if there is none. The caller must not change it.
func (s *Service) Rollout() *Rollout { return s.Rollouts.Current() }

// SetRollouts replaces the service's rollouts, and derives its UpdateStatus from the current rollout.
func (s *Service) SetRollouts(l Rollouts) {
	s.Rollouts, s.UpdateStatus, s.UpdateReason = l, l.Current().UpdateStatus(), nil
	if s.UpdateStatus != nil {
		s.UpdateReason = new(l.Current().Reason)
	}
}

// UpdateStatus returns the rollout as Docker's API shows it. It returns nil unless the rollout has begun.
func (r *Rollout) UpdateStatus() *swarm.UpdateStatus {
	if !r.Begun() {
		return nil
	}
	status := &swarm.UpdateStatus{State: r.UpdateState(), Message: r.Message}
	if !r.StartedAt.IsZero() {
		status.StartedAt = new(r.StartedAt)
	}
	if !r.EndedAt.IsZero() {
		status.CompletedAt = new(r.EndedAt)
	}
	return status
}

// UpdateState returns the state in the rollout's UpdateStatus, or "" if there is no status. Docker knows only updates
// and rollbacks. Stopping and starting appear as updates, and an aborted canary as a rollback, because clients wait
// for the first and report the second as a failure.
func (r *Rollout) UpdateState() swarm.UpdateState {
	back := r.Kind == RolloutRollback || r.Kind == RolloutCanary
	switch {
	case !r.Begun():
		return ""
	case r.InProgress() && back:
		return swarm.UpdateStateRollbackStarted
	case r.InProgress():
		return swarm.UpdateStateUpdating
	case r.Paused() && back:
		return swarm.UpdateStateRollbackPaused
	case r.Paused():
		return swarm.UpdateStatePaused
	case back:
		return swarm.UpdateStateRollbackCompleted
	}
	return swarm.UpdateStateCompleted
}
