package health

import (
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// idleFor is how long a service must have no tasks starting before its failed tasks count as permanently failed.
const idleFor = 5 * time.Second

// Result is how the rollout of a service has ended.
type Result int

// The results of a rollout.
const (
	Pending Result = iota // The rollout has not finished yet.
	Succeeded
	Failed
	RolledBack
	Unplaceable // Some tasks could not be scheduled on any node for the duration UnplaceableFor.
)

// Change says what a deployment has done to a service.
type Change struct {
	// Changed is set if the deployment has created the service, or has given it another spec.
	Changed bool
	// Rollout is the ID of the rollout that the deployment waits for, or "" if the leader has not sent one.
	Rollout string
	// Before is the status of the service's last update before the deployment, or nil. It matters only if the service
	// does not have the rollout with that ID, as after a retry.
	Before *swarm.UpdateStatus
	// FailedBefore has the IDs of the tasks that had failed before the deployment.
	FailedBefore map[string]bool
	// IsRetry is set if the cause of those failures is gone, so that only a new failure shows a crash loop.
	IsRetry bool
}

// Rollout follows one service of a deployment until its result is known. Unlike a Watch, it gives up on tasks that
// fail repeatedly or find no node. Observe sets the exported fields.
type Rollout struct {
	Result Result
	Why    string // Why explains the result if the rollout did not succeed.
	Frame  Frame

	Started   bool        // at least one task has run
	Converged bool        // true if all desired tasks are running or have completed
	Failure   *swarm.Task // the task that failed last, or a task that cannot be scheduled
	Culprit   string      // ID of the task whose failure paused or rolled back the update
	Checking  *swarm.Task // a task that runs but is not healthy yet
	Blocked   *swarm.Task // a task that waits for another writer of its data, or for a member of its anti-affinity group

	change Change
	watch  *Watch
	stuck  time.Time // stuck is the time since which tasks have been unschedulable, or zero.
	idle   time.Time // time since which the unconverged service has had no tasks starting, or zero
}

// NewRollout returns a Rollout for the service with this name.
func NewRollout(name string, change Change) *Rollout {
	return &Rollout{change: change, watch: WatchRollout(name, change.Rollout)}
}

// Done reports whether the result is known.
func (r *Rollout) Done() bool { return r.Result != Pending }

// Changed reports whether the deployment has changed the service, or has had to wait for an earlier change.
func (r *Rollout) Changed() bool { return r.change.Changed }

// RollingBack reports whether the update was rolled back, or is being rolled back.
func (r *Rollout) RollingBack() bool { return r.watch.RolledBack() }

// LacksNode reports whether any of the service's tasks cannot be scheduled on any node.
func (r *Rollout) LacksNode() bool { return !r.stuck.IsZero() }

// Own returns an observation as the Rollout evaluates it; see Observation.Of.
func (r *Rollout) Own(o Observation) Observation { return r.watch.Own(o) }

// Observe evaluates one observation of the service.
func (r *Rollout) Observe(o Observation, now time.Time) {
	o = r.Own(o)
	// A running pre-deploy command decides whether the Compose file's spec is kept, even if an earlier
	// deployment started the command.
	if o.Update().BeforeRuns() {
		r.change.Changed, r.change.Before = true, nil
	}
	if u := o.Update(); !u.BeforeStuck() && !Scheduled(o.Service) && r.stale(o) {
		o.Service.UpdateStatus = nil
	}
	frame, done, err := r.watch.Observe(o, now)
	r.Frame, r.Converged = frame, r.watch.Converged()
	counts := r.tally(o, now)
	u := o.Update()
	stuck := r.LacksNode() && now.Sub(r.stuck) >= UnplaceableFor
	crashLoop := counts.most >= CrashLoopFailures && (counts.any || !r.change.IsRetry)
	switch {
	case err != nil && u.BeforeFailed() && r.RollingBack():
		r.end(RolledBack, err.Error())
	case err != nil && !errors.As(err, new(RolledBackError)):
		r.end(Failed, err.Error())
	case done && r.RollingBack() && u.Reason.Code == api.ReasonTaskFailed: // The message says that it was rolled back.
		r.end(RolledBack, u.Message)
	case done && r.RollingBack():
		r.end(RolledBack, "rolled back: "+u.Message)
	case done && !r.Converged && !counts.any && !r.LacksNode():
		// The update did not wait for the tasks that are still starting, such as those of a sidecar whose owner had no
		// task at that time. From now on, the tasks decide.
		r.watch.updating = false
	case done && !r.Converged:
		r.end(Failed, "updated, but not all of its tasks are running")
	case done, r.Converged && !r.change.Changed:
		r.end(Succeeded, "")
	case u.InProgress() && !stuck:
	case crashLoop && r.Failure != nil && r.Failure.Status.State == swarm.TaskStateComplete:
		const text = "its tasks keep completing (%d times) and being restarted; " +
			"if the tasks are meant to exit, set restart_policy.condition to on-failure"
		r.end(Failed, fmt.Sprintf(text, counts.most))
	case crashLoop:
		r.end(Failed, fmt.Sprintf("its tasks keep failing (%d times); the cluster continues to restart them", counts.most))
	case counts.any && !r.idle.IsZero() && now.Sub(r.idle) >= idleFor:
		r.end(Failed, "its tasks have failed and will not be restarted")
	case stuck:
		r.end(Unplaceable, "tasks without a node; they start as soon as there is one")
	}
	if r.Done() {
		r.Culprit = u.Reason.Task
	}
	hasCompleted := r.Failure != nil && r.Failure.Status.State == swarm.TaskStateComplete
	if r.Result == Failed && hasCompleted && !u.Paused() && MustKeepRunning(o.Service.Spec) {
		r.Why = ServerExited // The general message advises a restart policy that would fail the deployment, too.
	}
}

// stale reports whether the update status says nothing about this deployment, because it belongs to an update that had
// ended before, or to the service's canary.
func (r *Rollout) stale(o Observation) bool {
	if !r.change.Changed || !o.past && o.Rollout().Kind == api.RolloutCanary {
		return true
	}
	if o.Rollouts.From(r.change.Rollout) != nil {
		return false
	}
	before, now := r.change.Before, o.Service.UpdateStatus
	return before != nil && now != nil && before.StartedAt != nil && now.StartedAt != nil && before.StartedAt.Equal(*now.StartedAt)
}

func (r *Rollout) end(result Result, why string) { r.Result, r.Why = result, why }

// tally summarizes the task failures of a service: the highest number of failures in one slot, and whether
// any task failed.
type tally struct {
	most int
	any  bool
}

// tally counts the task failures of the service, and remembers the tasks that show why the service has not converged.
func (r *Rollout) tally(o Observation, now time.Time) tally {
	type slot struct {
		number int
		node   string
	}
	failures := map[slot]int{}
	var out tally
	var last, before, pending *swarm.Task
	active, mayComplete := false, MeantToEnd(o.Service)
	r.Checking, r.Blocked = nil, nil
	for i := range o.Tasks {
		t := &o.Tasks[i]
		switch t.Status.State {
		case swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateComplete:
			if t.Status.State == swarm.TaskStateComplete {
				r.Started = true
				if mayComplete {
					continue
				}
			}
			if r.change.FailedBefore[t.ID] {
				before = newer(before, t)
				continue
			}
			s := slot{number: t.Slot}
			if t.Slot == 0 {
				s.node = t.NodeID
			}
			failures[s]++
			out.any = true
			out.most = max(out.most, failures[s])
			last = newer(last, t)
		case swarm.TaskStatePending:
			active = true
			// Check the error message, because a task in restart backoff is also pending, just like an
			// unschedulable task.
			task := o.Task(*t)
			if task.LacksNode() {
				pending = t
			}
			// Count failures from before the deployment too. Waiting for the same number of new failures
			// would take minutes because of the restart backoff.
			if task.Failures > 1 {
				out.most = max(out.most, task.Failures)
			}
		case swarm.TaskStateRunning:
			r.Started = true
		default:
			active = active || !api.Terminal(t.Status.State)
			task := o.Task(*t)
			if task.Wanted && task.waitsForOldTask() {
				r.Blocked = t
			}
			if t.Status.State == swarm.TaskStateStarting && t.Status.ContainerStatus != nil && t.Status.ContainerStatus.PID > 0 {
				r.Started, r.Checking = true, t
			}
		}
	}
	stuck := pending != nil && !r.Converged
	switch {
	case stuck:
		r.Failure = pending
	case last == nil && out.most > 0:
		r.Failure = before
	default:
		r.Failure = last
	}
	if o.Update().InProgress() { // During an update, a pending task may just be waiting for old tasks to stop and free resources.
		stuck = LacksNode(o)
	}
	r.stuck = Since(r.stuck, stuck, now)
	r.idle = Since(r.idle, !active && !r.Converged && o.Routes == nil, now)
	return out
}

// newer returns the task whose status is more recent. a may be nil.
func newer(a, b *swarm.Task) *swarm.Task {
	if a == nil || b.Status.Timestamp.After(a.Status.Timestamp) {
		return b
	}
	return a
}
