package task

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// A node without a connection to a manager keeps its tasks running by itself: a
// container that ends is restarted in place if the restart policy of its revision
// allows it. It stays the same task, RUNNING, because a task never goes backwards and
// only managers create new ones. Once the managers are back, they decide again.

const (
	// offlineGrace is how long a node is without managers before it restarts
	// containers: several times what they need to elect a leader, which may decide
	// otherwise.
	offlineGrace = 5 * time.Second
	// restartMin and restartMax bound the backoff between two starts.
	restartMin = time.Second
	restartMax = 5 * time.Minute
	// stableRun is how long a container must have run for its failures to be counted
	// from the start again, if its policy has no window.
	stableRun = time.Minute
	// maxRestarts is how many restarts within a window are remembered. Policies that
	// allow more restart without limit while there are no managers.
	maxRestarts = 100
)

// restartable reports whether a task's container that ended is to be restarted here if
// no manager returns. That requires that it was seen running: containers that fail to
// start are left to the managers. So are jobs: they may run again elsewhere by now. An
// exclusive task is restarted only while its lease lasts. A task that stays goes on
// after a reboot even if there are managers.
func (s situation) restartable() bool {
	if s.job || s.replaced || !s.mayStart() || s.offlineSince.IsZero() && !s.resumes || s.status.State != swarm.TaskStateRunning || s.desired != swarm.TaskStateRunning {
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
		if s.container.ExitCode == 0 && !s.status.Unhealthy && !s.cut && !s.container.Signalled {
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

// window returns the time in which the policy counts restarts, or 0 if it counts
// consecutive ones.
func (s situation) window() time.Duration {
	if p := s.policy; p != nil && p.Window != nil {
		return *p.Window
	}
	return 0
}

// within returns the restarts in the window that ends with the container's end.
func (s situation) within(restarts []time.Time) []time.Time {
	begin := s.ended().Add(-s.window())
	return slices.DeleteFunc(slices.Clone(restarts), func(at time.Time) bool { return !at.After(begin) })
}

// restart restarts a container when its delay is over.
func (s situation) restart(now time.Time) step {
	switch {
	case s.offlineSince.IsZero() && s.confirmed:
		return step{do: start}
	case s.offlineSince.IsZero():
		return step{} // the state is on its way, and may stop the task
	}
	at := s.offlineSince.Add(offlineGrace)
	if due := s.ended().Add(s.backOff()); due.After(at) {
		at = due
	}
	if now.Before(at) {
		return step{at: at}
	}
	return step{do: start}
}

// ended returns when the container ended, or when the last attempt to start it was
// made.
func (s situation) ended() time.Time {
	if at := s.container.FinishedAt; at.After(s.status.Timestamp) {
		return at
	}
	return s.status.Timestamp
}

// stable reports whether the container ran so long that its end says nothing about its
// start.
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
		failures -= int(min(*p.MaxAttempts, math.MaxInt32)) // longer delays would keep the window from filling up
	}
	for range failures {
		if wait >= restartMax {
			break
		}
		wait = min(2*wait, restartMax)
	}
	return wait
}

// restarted returns the status of a task whose container is being restarted.
func (s situation) restarted(now time.Time) step {
	n := s.inARow() + 1
	times := "once"
	if n > 1 {
		times = fmt.Sprintf("%d times", n)
	}
	message := "started again " + times + " while no manager was there"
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
