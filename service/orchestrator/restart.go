package orchestrator

import (
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// maxBackOff caps the restart backoff, so that a service recovers within minutes once the cause of its
	// failures is fixed. A longer restart delay in the service spec still applies.
	maxBackOff = 5 * time.Minute
	// stableRun is the minimum time that a task must run before its count of consecutive failures is reset.
	stableRun = time.Minute
	// minBackOff is the starting value of the exponential restart backoff if the restart delay in the spec is zero.
	minBackOff = time.Second
	// minShownBackoff is the shortest remaining restart backoff that is written back to a task's status after
	// a report from the task's node has overwritten the status.
	minShownBackoff = 3 * time.Second
	// maxRestarts is the maximum number of restart times that are recorded in a task.
	maxRestarts = 100
)

// policy is a restart policy with all defaults filled in.
type policy struct {
	condition swarm.RestartPolicyCondition
	delay     time.Duration

	maxAttempts int           // 0 for no limit
	window      time.Duration // period in which restarts count toward maxAttempts; 0 means that consecutive attempts count instead
}

func policyOf(r *api.Revision) policy {
	p := policy{condition: swarm.RestartPolicyConditionAny, delay: api.RestartDelay(r.Spec.TaskTemplate.RestartPolicy)}
	spec := r.Spec.TaskTemplate.RestartPolicy
	if spec == nil {
		return p
	}
	if spec.Condition != "" {
		p.condition = spec.Condition
	}
	if spec.MaxAttempts != nil {
		p.maxAttempts = int(min(*spec.MaxAttempts, math.MaxInt))
	}
	if p.maxAttempts == 0 || spec.Window == nil || *spec.Window <= 0 {
		return p
	}
	p.window = *spec.Window
	if p.maxAttempts > maxRestarts { // keep the same rate of restarts, but with fewer attempts in a shorter window
		p.window = max(1, time.Duration(float64(p.window)*maxRestarts/float64(p.maxAttempts)))
		p.maxAttempts = maxRestarts
	}
	return p
}

// restarts reports whether the restart policy replaces a task that exited on its own. If the policy has a
// window, it limits the restarts within that window, as in Swarm. Without a window, Swarm counts attempts
// over the whole life of the service. shoal instead resets the count after a task has run stably, so that a
// few crashes per year do not stop a service for good. Neither count depends on the task history limit.
func (p policy) restarts(t *task, stable bool) bool {
	switch p.condition {
	case swarm.RestartPolicyConditionNone:
		return false
	case swarm.RestartPolicyConditionOnFailure:
		if t.Status.State == swarm.TaskStateComplete {
			return false
		}
	}
	return stable && p.window == 0 || !p.exhausted(t.Task)
}

// exhausted reports whether an exited task was the last attempt that the restart policy allows.
func (p policy) exhausted(t *api.Task) bool {
	switch {
	case p.maxAttempts == 0:
		return false
	case p.window > 0:
		return len(p.recent(t)) >= p.maxAttempts
	}
	return int(t.Attempts) >= p.maxAttempts
}

// AttemptsExhausted reports whether an exited task is not replaced because the maximum number of attempts in
// its restart policy has been reached.
func AttemptsExhausted(r *api.Revision, t *api.Task) bool { return policyOf(r).exhausted(t) }

// recent returns the times of a slot's restarts that fall within the restart policy's window, counted back
// from the last update of task t.
func (p policy) recent(t *api.Task) []time.Time {
	begin := t.UpdatedAt.Add(-p.window)
	return slices.DeleteFunc(slices.Clone(t.RestartTimes()), func(at time.Time) bool { return !at.After(begin) })
}

// wait returns the backoff before a replacement task starts, given the number of consecutive failures. The
// backoff is the restart policy's delay, doubled for each failure from the second failure on. A task that
// completed successfully gets only the plain delay, because some services use the restart delay to run
// periodically.
func (p policy) wait(t *api.Task, failures int) time.Duration {
	if p.window > 0 {
		failures -= p.maxAttempts // with a longer backoff, the restart limit could never be reached within the window
	}
	if failures <= 1 || t.Status.State == swarm.TaskStateComplete {
		return p.delay
	}
	wait := reconcile.Delay(max(p.delay, minBackOff), max(p.delay, maxBackOff), failures-1)
	return wait + time.Duration(float64(wait)*jitter(t.ID, failures))
}

// jitter returns a fraction of up to one tenth that is added to the backoff, so that tasks that failed
// together do not restart together. The fraction depends only on the task and the attempt, so that every
// planning pass computes the same restart time.
func jitter(taskID string, failures int) float64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s/%d", taskID, failures)
	return float64(h.Sum64()%1000) / 10000
}

// stable reports whether an exited task ran long enough that its exit does not count as a failed start. A
// task that was never seen running is not stable.
func (p *serviceView) stable(t *task) bool {
	return p.ranFor(t, max(stableRun, p.config().Monitor))
}

// passed reports whether an exited task, or an earlier task in its slot, ran for longer than the update's
// monitor period. If so, the exit does not count as a failure of the update.
func (p *serviceView) passed(t *task) bool { return t.Passed || p.ranFor(t, p.config().Monitor) }

func (p *serviceView) ranFor(t *task, d time.Duration) bool {
	since := p.runningSince(t.ID)
	if since.After(p.now) && since.After(t.UpdatedAt) { // The clock was set back while the task ran.
		since = p.noticed(since)
	}
	return !since.IsZero() && t.UpdatedAt.Sub(since) >= d
}

// restartPlanner applies the restart policy and the start timeout.
type restartPlanner struct{ *draft }

// restart replaces tasks that exited on their own. Failures are counted per slot.
func (p *restartPlanner) restart() {
	for _, s := range p.slots {
		for _, t := range s.wanted() {
			if t.over() {
				p.replace(s, t)
			} else if p.startTimedOut(t) {
				p.stopTimedOut(s, t)
			}
		}
	}
}

// startTimedOut reports whether a task has exceeded its service's start timeout. A task that has no node yet
// times out only during an update, because an update must not wait forever for free resources. Outside an
// update, a timeout would not help, because the replacement task would find no node either.
func (p *restartPlanner) startTimedOut(t *task) bool {
	switch {
	case t.StartBy == nil || t.Status.State == swarm.TaskStateRunning:
		return false
	case t.NodeID == "" && (!p.updating() || p.starting() || p.rollout.Unplaced > 0 && p.isUnplaced(t.slot)):
		return false
	case t.StartBy.After(p.now):
		p.replanAt(*t.StartBy)
		return false
	}
	return true
}

// stopTimedOut stops and replaces a task that did not start in time. The attempt counts as failed, regardless
// of how the restart policy treats tasks that exit on their own.
func (p *restartPlanner) stopTimedOut(s *slot, t *task) {
	n := p.create(s, t.Revision)
	n.Attempts, n.Failures, n.Passed = t.Attempts+1, t.Failures+1, t.Passed
	n.RestartCount = t.RestartCount + 1
	n.NotBefore = p.now.Add(policyOf(p.revision(t)).wait(t.Task, int(n.Failures)))
	cause := "it was not running within the time that shoal.start-timeout gives"
	if t.Status.Err != "" {
		cause += " (" + t.Status.Err + ")"
	}
	setBackoff(n.Task, cause, t.StatusReason().Code)
	t.stop()
}

// replace creates a new task in place of a task that exited on its own, if the restart policy allows a restart.
func (p *restartPlanner) replace(s *slot, t *task) (replaced bool) {
	// A failed task of a job always counts as a failed attempt, even if the task ran for a long time.
	policy, stable := policyOf(p.revision(t)), p.stable(t) && t.Iteration == nil
	if !policy.restarts(t, stable) {
		return false
	}
	n := p.create(s, t.Revision)
	n.Passed, n.RestartCount = p.passed(t), t.RestartCount+1
	if policy.window > 0 {
		n.Restarts = new(append(policy.recent(t.Task), p.now))
	}
	if !stable {
		n.Attempts = t.Attempts + 1
		if t.Status.State != swarm.TaskStateComplete {
			n.Failures = t.Failures + 1
		}
	}
	if wait := policy.wait(t.Task, int(n.Failures)); wait > 0 {
		n.NotBefore = t.UpdatedAt.Add(wait)
		if t.UpdatedAt.Sub(p.now) > clockSkew { // the system clock was set back
			n.NotBefore = p.now.Add(wait)
		}
		setBackoff(n.Task, t.Status.Err, t.StatusReason().Code)
	}
	t.stop()
	return true
}

// backingOff reports whether a task is in a restart backoff during which its node must not even prepare the
// container. After a stable run, a node may prepare the replacement task early. After a failure, preparation
// itself may be the failing step, for example if the image does not exist, so it must not be retried without
// a delay.
func (p *serviceView) backingOff(t *task) bool { return t.Failures > 0 && p.waitsToRestart(t) }

// waitsToRestart reports whether a task must still wait for its restart delay. A task whose creation time is
// in the future does not wait, because the system clock has been set back and the task's start time may be
// days away.
func (p *serviceView) waitsToRestart(t *task) bool {
	return t.NotBefore.After(p.now) && t.CreatedAt.Sub(p.now) <= clockSkew && !p.volumeRepaired(t)
}

// backoffMessage returns the status message of a task in restart backoff, which says when the task will start.
func backoffMessage(t *api.Task) string {
	at := t.NotBefore.UTC().Format("15:04:05")
	switch t.Failures {
	case 0:
		return fmt.Sprintf("restart waits until %s UTC", at)
	case 1:
		return fmt.Sprintf("restart waits until %s UTC after a failure", at)
	}
	return fmt.Sprintf("restart %d waits until %s UTC after %d failures in a row", t.Failures, at, t.Failures)
}

// setBackoff records in a task's status that the task is waiting for its restart backoff. cause is the error
// of the previous attempt, if there was one.
func setBackoff(t *api.Task, cause string, causeCode api.ReasonCode) {
	text := backoffMessage(t)
	if cause != "" {
		text += ": " + cause
	}
	t.SetError(text, api.Reason{Code: api.ReasonBackoff, Failures: int(t.Failures), Cause: cause, CauseCode: causeCode})
}

// inBackoff reports whether a task's status says that the task is waiting for its restart backoff.
func inBackoff(t *api.Task) bool { return t.StatusReason().Code == api.ReasonBackoff }

// showBackoff writes the restart backoff message back to the status of a task that its node has prepared,
// because the node's status report overwrote the message.
func (p *startPlanner) showBackoff(t *task) {
	if t.NodeID == "" || t.Status.Err != "" || t.Status.State != swarm.TaskStateReady {
		return
	}
	if t.NotBefore.Sub(p.now) > minShownBackoff {
		setBackoff(t.edit(), "", "")
	}
}
