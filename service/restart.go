package service

import (
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

const (
	// DefaultDelay is the wait before the first restart if the spec has none. Swarm
	// always waits 5 s, because nothing else slows down a crash loop there. Here the
	// backoff does that, so a single crash costs only a moment.
	DefaultDelay = api.DefaultRestartDelay
	// maxBackOff bounds the backoff, so that a service recovers within minutes once the
	// cause is gone. A longer delay in the spec is kept.
	maxBackOff = 5 * time.Minute
	// stableRun is the least that a task must have run for the count of failures to
	// start again.
	stableRun = time.Minute
	// minBackOff is what doubles if the spec's delay is zero.
	minBackOff = time.Second
	// minShownBackoff is the shortest wait that is shown in a task's status again after
	// its node reported something else.
	minShownBackoff = 3 * time.Second
	// maxRestarts is how many restarts a task remembers.
	maxRestarts = 100
)

// policy is a restart policy with all defaults filled in.
type policy struct {
	condition swarm.RestartPolicyCondition
	delay     time.Duration

	maxAttempts int           // 0 for no limit
	window      time.Duration // in which restarts count; 0 if attempts in a row do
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
	if p.maxAttempts > maxRestarts { // as many per second, in a shorter time
		p.window = max(1, time.Duration(float64(p.window)*maxRestarts/float64(p.maxAttempts)))
		p.maxAttempts = maxRestarts
	}
	return p
}

// restarts reports whether a task that ended by itself is to be replaced. With a window,
// the restarts within it are limited, as in Swarm. Without one, Swarm counts for as long
// as the service lives; here a stable run begins a new row, so that a few crashes in a
// year end no service. Neither depends on the length of the history.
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

// exhausted reports whether a task that ended was the last that the policy allows.
func (p policy) exhausted(t *api.Task) bool {
	switch {
	case p.maxAttempts == 0:
		return false
	case p.window > 0:
		return len(p.recent(t)) >= p.maxAttempts
	}
	return t.Attempts >= p.maxAttempts
}

// AttemptsExhausted reports whether a task that ended has no replacement because its
// restart policy limits them.
func AttemptsExhausted(r *api.Revision, t *api.Task) bool { return policyOf(r).exhausted(t) }

// recent returns the restarts of a slot within the window that ends with its task.
func (p policy) recent(t *api.Task) []time.Time {
	begin := t.UpdatedAt.Add(-p.window)
	return slices.DeleteFunc(slices.Clone(t.Restarts), func(at time.Time) bool { return !at.After(begin) })
}

// wait returns the backoff before a replacement starts, after a number of failures in a
// row: the policy's delay, doubling from the second failure on. A task that completed
// has not failed: some services run on a timer this way.
func (p policy) wait(t *api.Task, failures int) time.Duration {
	if p.window > 0 {
		failures -= p.maxAttempts // longer waits would keep the window from filling up
	}
	if failures <= 1 || t.Status.State == swarm.TaskStateComplete {
		return p.delay
	}
	d := float64(max(p.delay, minBackOff)) * math.Pow(2, float64(failures-1))
	limit := max(p.delay, maxBackOff)
	wait := time.Duration(min(d, float64(limit)))
	return wait + time.Duration(float64(wait)*jitter(t.ID, failures))
}

// jitter spreads restarts of tasks that failed together by up to a tenth. It depends
// only on the task and the attempt, so that every plan gets the same time.
func jitter(taskID string, failures int) float64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s/%d", taskID, failures)
	return float64(h.Sum64()%1000) / 10000
}

// stable reports whether a task that ended had run long enough for its end to say
// nothing about its start. One that was never seen running had not.
func (p *planner) stable(t *task) bool {
	return p.ranFor(t, max(stableRun, p.config().Monitor))
}

// passed reports whether a task that ended had outlived the monitor time, or one before
// it: its end is no failure of the update.
func (p *planner) passed(t *task) bool { return t.Passed || p.ranFor(t, p.config().Monitor) }

func (p *planner) ranFor(t *task, d time.Duration) bool {
	since := p.runningSince(t.ID)
	return !since.IsZero() && t.UpdatedAt.Sub(since) >= d
}

// restart replaces tasks that ended by themselves. Failures are counted per slot.
func (p *planner) restart() {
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

// startTimedOut reports whether a task has exceeded its service's start timeout.
// Without a node it is only late in an update, which must not wait for room forever;
// otherwise its replacement would have no node either.
func (p *planner) startTimedOut(t *task) bool {
	switch {
	case t.StartBy == nil || t.running():
		return false
	case t.NodeID == "" && (!p.updating() || p.starting()):
		return false
	case t.StartBy.After(p.now):
		p.replanAt(*t.StartBy)
		return false
	}
	return true
}

// stopTimedOut stops a task that did not start in time. The attempt counts as failed,
// whatever the restart policy says about tasks that ended by themselves.
func (p *planner) stopTimedOut(s *slot, t *task) {
	n := p.create(s, t.Revision)
	n.Attempts, n.Failures, n.Passed = t.Attempts+1, t.Failures+1, t.Passed
	n.RestartCount = t.RestartCount + 1
	n.NotBefore = p.now.Add(policyOf(p.revision(t)).wait(t.Task, n.Failures))
	n.Status.Err = backoffMessage(n.Task) + ": it was not running within the time that shoal.start-timeout gives"
	if t.Status.Err != "" {
		n.Status.Err += " (" + t.Status.Err + ")"
	}
	t.stop()
}

// replace creates a new task in place of one that ended by itself, if the restart
// policy allows it.
func (p *planner) replace(s *slot, t *task) (replaced bool) {
	// A job's task that ran for long before it failed has failed all the same.
	policy, stable := policyOf(p.revision(t)), p.stable(t) && t.Iteration == nil
	if !policy.restarts(t, stable) {
		return false
	}
	n := p.create(s, t.Revision)
	n.Passed, n.RestartCount = p.passed(t), t.RestartCount+1
	if policy.window > 0 {
		n.Restarts = append(policy.recent(t.Task), p.now)
	}
	if !stable {
		n.Attempts = t.Attempts + 1
		if t.Status.State != swarm.TaskStateComplete {
			n.Failures = t.Failures + 1
		}
	}
	if wait := policy.wait(t.Task, n.Failures); wait > 0 {
		n.NotBefore = t.UpdatedAt.Add(wait)
		if t.UpdatedAt.Sub(p.now) > clockSkew { // the clock was set back
			n.NotBefore = p.now.Add(wait)
		}
		n.Status.Err = backoffMessage(n.Task)
		if t.Status.Err != "" {
			n.Status.Err += ": " + t.Status.Err
		}
	}
	t.stop()
	return true
}

// backingOff reports whether a task must not even be prepared yet. After a stable run a
// node may prepare the replacement early; after a failure preparing it may be what
// fails, for example if the image does not exist, and that must not be repeated without
// a pause.
func (p *planner) backingOff(t *task) bool { return t.Failures > 0 && p.waitsToRestart(t) }

// waitsToRestart reports whether a task must not run yet. One that was created in the future
// does not wait: the clock was set back since, and its time may be days away.
func (p *planner) waitsToRestart(t *task) bool {
	return t.NotBefore.After(p.now) && t.CreatedAt.Sub(p.now) <= clockSkew && !p.volumeRepaired(t)
}

// backoffMessage says what a task in backoff waits for.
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

// inBackoff reports whether a task's status is about its backoff. The cause follows in
// the same text.
func inBackoff(t *api.Task) bool { return strings.HasPrefix(t.Status.Err, backoffMessage(t)) }

// showBackoff restores the backoff in the status of a task that its node has prepared:
// the node's report replaced it.
func (p *planner) showBackoff(t *task) {
	if t.NodeID == "" || t.Status.Err != "" || t.Status.State != swarm.TaskStateReady {
		return
	}
	if t.NotBefore.Sub(p.now) > minShownBackoff {
		t.edit().Status.Err = backoffMessage(t.Task)
	}
}
