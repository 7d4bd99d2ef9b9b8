package task

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// A node that has no connection to a manager keeps its tasks running on its own. A container that exits is
// restarted in place if the restart policy of its revision allows it. The task stays the same task, in the
// RUNNING state, because a task never returns to an earlier state and only managers create new tasks. Once
// the managers are reachable again, they take over the restart decisions.

const (
	// offlineGrace is how long a node must be disconnected from the managers before it restarts containers on
	// its own. It is several times as long as a leader election, because a new leader may decide differently.
	offlineGrace = 5 * time.Second
	// restartMin and restartMax are the shortest and longest backoff between two in-place starts of a container.
	restartMin = time.Second
	restartMax = 5 * time.Minute
	// stableRun is how long a container must run before its count of consecutive failures is reset. It
	// applies if the restart policy has no window.
	stableRun = time.Minute
	// maxRestarts is the maximum number of restart times that are recorded within a restart policy's window.
	// A policy that allows more restarts than this has no limit while no manager is reachable.
	maxRestarts = 100
)

// restartable reports whether this node should restart a task's exited container in place if no manager
// becomes reachable. The container must have been seen running, so containers that fail to start are left to
// the managers. Jobs are also left to the managers, because they may already be running again on another
// node. An exclusive task is restarted only while its lease is valid. A task that stays on its node across a
// reboot is restarted after the reboot even if managers are reachable.
func (s situation) restartable() bool {
	if s.job || s.held || !s.mayStart() || s.offlineSince.IsZero() && !s.resumes || s.status.State != swarm.TaskStateRunning ||
		s.desired != swarm.TaskStateRunning {
		return false
	}
	p := s.policy
	if p == nil {
		return true
	}
	switch p.Condition {
	case swarm.RestartPolicyConditionNone:
		return false
	case swarm.RestartPolicyConditionOnFailure:
		if s.container.ExitCode == 0 && !s.status.Unhealthy && !s.stoppedWithEngine && !s.container.Signalled {
			return false
		}
	}
	switch {
	case p.MaxAttempts == nil || *p.MaxAttempts == 0:
		return true
	case s.window() > 0:
		return uint64(len(s.within(s.restarts))+len(s.within(s.status.RestartedAt))) < *p.MaxAttempts
	}
	return s.stable() || uint64(s.attempts+s.status.Restarts) < *p.MaxAttempts
}

// window returns the period in which the restart policy counts restarts, or 0 if the policy counts
// consecutive restarts.
func (s situation) window() time.Duration {
	if p := s.policy; p != nil && p.Window != nil {
		return *p.Window
	}
	return 0
}

// within returns the restart times that fall within the restart policy's window, counted back from the
// container's exit.
func (s situation) within(restarts []time.Time) []time.Time {
	begin := s.ended().Add(-s.window())
	return slices.DeleteFunc(slices.Clone(restarts), func(at time.Time) bool { return !at.After(begin) })
}

// restart returns the step that restarts an exited container in place once its restart delay has passed.
func (s situation) restart(now time.Time) step {
	switch {
	case s.offlineSince.IsZero() && s.confirmed:
		return step{do: start}
	case s.offlineSince.IsZero():
		return step{} // wait for the desired state from the managers, which may stop the task
	}
	at := s.offlineSince.Add(offlineGrace)
	if due := s.backOffFrom(now).Add(s.backOff()); due.After(at) {
		at = due
	}
	if now.Before(at) {
		return step{at: at}
	}
	return step{do: start}
}

// backOffFrom returns when the restart delay begins. It ignores times in the future, because a host without a hardware
// clock boots with a time in the past.
func (s situation) backOffFrom(now time.Time) time.Time {
	for _, at := range []time.Time{s.ended(), s.status.Timestamp} {
		if !at.After(now) {
			return at
		}
	}
	return time.Time{}
}

// ended returns the time at which the container exited, or the time of the last attempt to start it if that is later.
func (s situation) ended() time.Time {
	if at := s.container.FinishedAt; at.After(s.status.Timestamp) {
		return at
	}
	return s.status.Timestamp
}

// stable reports whether the container ran long enough that its exit does not count as a failed start.
func (s situation) stable() bool {
	return s.ended().Sub(s.status.Timestamp) >= cmp.Or(s.window(), stableRun)
}

// inARow returns the number of consecutive restarts.
func (s situation) inARow() int {
	if s.stable() {
		return 0
	}
	return s.status.Restarts
}

func (s situation) backOff() time.Duration {
	wait := restartMin
	if p := s.policy; p != nil && p.Delay != nil {
		wait = max(wait, *p.Delay)
	}
	failures := s.inARow()
	if p := s.policy; s.window() > 0 && p.MaxAttempts != nil {
		// Do not grow the backoff during the first MaxAttempts restarts. With a longer backoff, the restart
		// limit could never be reached within the restart policy's window.
		failures -= int(min(*p.MaxAttempts, math.MaxInt32))
	}
	return reconcile.Delay(wait, max(wait, restartMax), failures)
}

// restarted returns the status of a task whose container is being restarted.
func (s situation) restarted(now time.Time) step {
	n := s.inARow() + 1
	times := "once"
	if n > 1 {
		times = fmt.Sprintf("%d times", n)
	}
	message := "restarted " + times + " while no manager was reachable"
	if s.offlineSince.IsZero() {
		message = "started again after a reboot"
	}
	st := s.become(swarm.TaskStateRunning, message, "", now)
	st.status.Restarts = n
	if s.window() > 0 {
		own := append(s.within(s.status.RestartedAt), now.UTC())
		st.status.RestartedAt = own[max(0, len(own)-maxRestarts):]
	}
	return st
}
