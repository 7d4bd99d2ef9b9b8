package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// Follower watches one service during a deployment until the service has converged or failed.
type Follower struct {
	*health.Rollout
	Service *compose.Service
	ID      string
	// UnplacedBefore is the number of replicas that had no node before the deployment. StillUnplaced of them are not awaited.
	UnplacedBefore, StillUnplaced int
	// prepared is set if the service has no pre-update command that is still running or has failed.
	prepared bool
	// spec is the service's spec at the last observation.
	spec swarm.ServiceSpec
	// Update is the service's update at the last observation.
	Update health.Update
	// LastRollout is the ID of the service's newest rollout at that observation.
	LastRollout string
	// FailedUpdate is the update whose automatic rollback has failed, too, or nil. Update is then that rollback.
	FailedUpdate *health.Update
	// pausedSince is the time since which an unchanged service has been seen with a paused update that it has not finished.
	pausedSince time.Time
	// firstTask is set if a task has failed on new data. nextStep then says how to start over.
	firstTask    *failedFirstTask
	nextStep     string
	hasReadyTask bool
	early        earlyFailure
	// hasWaitedUnready is set once a task's program has run without being ready.
	hasWaitedUnready bool
	// changesData is set while a task migrates or converts data, and hasWorkedOnData once a conversion was seen.
	changesData, hasWorkedOnData bool
	// isRestored is set by FollowRestore. firstFailed is when such a service would otherwise have failed.
	isRestored  bool
	firstFailed time.Time
	// restoredAt is the time of the first observation of a restored service.
	restoredAt time.Time
	// isBackgroundJob is set for a restored job whose completion no service waits for. It has run since runningSince.
	isBackgroundJob bool
	runningSince    time.Time
}

// NewFollower returns the follower of a service that a deployment has just written, or has found unchanged.
func NewFollower(service *compose.Service, id string, change health.Change) *Follower {
	rollout := health.NewRollout(service.Spec.Name, change)
	return &Follower{Rollout: rollout, Service: service, ID: id, prepared: !HasCommand(service), spec: service.Spec}
}

// pausedFor is how long an unchanged service with a paused update may be without some of its tasks. A task that the update
// has already replaced may just be restarting.
const pausedFor = 5 * time.Second

// Observe evaluates one observation of the service.
func (f *Follower) Observe(o health.Observation, now time.Time) {
	o = f.Own(o)
	f.spec = o.Service.Spec
	f.hasReadyTask = slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return o.Task(t).Serves() })
	f.hasWaitedUnready = f.hasWaitedUnready || slices.ContainsFunc(o.Tasks, runsUnready)
	f.Rollout.Observe(f.withoutUnplaced(o), now)
	f.excuseRestored(o, now)
	f.acceptBackgroundJob(o, now)
	f.limitRestored(now)
	u := o.Update()
	f.Update = u
	f.LastRollout = o.Rollouts.Current().ID
	commandFailed := u.BeforeStuck() || u.BeforeFailed() && f.RollingBack()
	f.prepared = !u.BeforeRuns() && !commandFailed
	if f.Changed() {
		f.FailedUpdate = updateBeforeFailedRollback(o)
		return
	}
	// A service that keeps crashing also runs for a moment, which must not count as success.
	if f.Result == health.Succeeded && justRestarted(o, now) {
		f.Result = health.Pending
	}
	// Resuming the update could stop tasks that work, so that is left to the user.
	f.pausedSince = health.Since(f.pausedSince, u.Paused() && !f.Converged, now)
	if !f.Done() && !f.pausedSince.IsZero() && now.Sub(f.pausedSince) >= pausedFor {
		f.Result, f.Culprit = health.Failed, u.Reason.Task
		f.Why = "not all tasks run its spec, because an earlier update is paused: " + u.Message
	}
}

// updateBeforeFailedRollback returns the value of Follower.FailedUpdate.
func updateBeforeFailedRollback(o health.Observation) *health.Update {
	if o.Update().State != swarm.UpdateStateRollbackPaused || len(o.Rollouts) < 2 {
		return nil
	}
	r := o.Rollouts[len(o.Rollouts)-2]
	if r.Result != api.RolloutRolledBack || r.Reason.Task == "" || r.Reason.Task == o.Update().Reason.Task {
		return nil
	}
	return &health.Update{UpdateStatus: swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, Message: r.Message}, Reason: r.Reason}
}

// stableAfter is how long a task that has replaced a failed task must run before its service counts as running.
const stableAfter = 5 * time.Second

// justRestarted reports whether a running task has only just replaced a task that failed.
func justRestarted(o health.Observation, now time.Time) bool {
	return slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool {
		// The clock of the task's node may be ahead of this one.
		if t.Status.State != swarm.TaskStateRunning || now.Sub(t.Status.Timestamp).Abs() >= stableAfter {
			return false
		}
		return slices.ContainsFunc(o.Tasks, func(earlier swarm.Task) bool {
			sameSlot := earlier.Slot == t.Slot && (t.Slot != 0 || earlier.NodeID == t.NodeID)
			return sameSlot && earlier.Status.State == swarm.TaskStateFailed
		})
	})
}

// meets reports whether the service has reached the state that another service waits for.
func (f *Follower) meets(d compose.Dependency) bool {
	switch {
	case d.Condition == compose.Applied:
		return true
	case !f.prepared, f.awaitsRetry():
		return false
	case d.Condition == Prepared, d.Optional && f.Done():
		return true
	case f.RollingBack():
		return false // The tasks that run now are those of the old version.
	case d.Condition == compose.Healthy:
		return f.Converged
	case d.Condition == compose.Completed:
		return f.Result == health.Succeeded
	}
	return f.Started || f.Converged
}

// CanaryEnded sets the result of a canary that was removed. A promoted canary is only removed after its stable service has
// converged with the canary's spec.
func (f *Follower) CanaryEnded(stable api.ServiceWithReason) {
	container := func(s swarm.ServiceSpec) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: s.TaskTemplate.ContainerSpec}}
	}
	last := stable.Rollouts.Current()
	switch {
	case last.Kind == api.RolloutCanary:
		f.Result, f.Why = health.RolledBack, "the canary was aborted: "+last.Message
	case len(compose.Differences(container(stable.Spec), container(f.spec))) > 0:
		f.Result, f.Why = health.RolledBack, "the canary was aborted, and service "+stable.Spec.Name+" keeps its version"
	default:
		f.Result, f.Converged, f.prepared = health.Succeeded, true, true
	}
}

// Outcome returns the result of a service that has failed, or that was still in progress when the timeout expired.
func (f *Follower) Outcome(timeout time.Duration, now time.Time) (result api.ReleaseResult, reason string) {
	switch {
	case f.Result == health.RolledBack:
		return api.ReleaseRolledBack, f.Why
	case f.Result == health.Unplaceable:
		return api.ReleaseUnplaceable, f.Why
	case f.Done():
		return api.ReleaseFailed, f.Why
	case f.LacksNode():
		return api.ReleaseUnplaceable, "tasks without a node"
	}
	return api.ReleaseTimedOut, "not converged after " + timeout.String() + healthWait(cmp.Or(f.Blocked, f.Checking), now)
}

// defaultInterval is Docker Engine's default interval between two health checks.
const defaultInterval = 30 * time.Second

// healthWait returns a message suffix that explains why a running task is not ready: the task's error if it
// has one, or else that its health check has not passed.
func healthWait(t *swarm.Task, now time.Time) string {
	if t == nil {
		return ""
	}
	if t.Status.Err != "" {
		return ": " + t.Status.Err
	}
	first := defaultInterval
	if c := t.Spec.ContainerSpec; c != nil && c.Healthcheck != nil && c.Healthcheck.Interval != 0 {
		first = c.Healthcheck.Interval
	}
	if now.Sub(t.Status.Timestamp) < first {
		return fmt.Sprintf("; a task is running, but its first health check has not run yet: checks run every %s (healthcheck.interval)", first)
	}
	return "; a task is running, but has not passed a health check yet"
}
