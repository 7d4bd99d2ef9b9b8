package decide

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// restoreGrace is how long a restored service may keep failing. A database may have to recover its data first, and its
// clients need not declare that they depend on it.
const restoreGrace = 2 * time.Minute

// restoreTimeout is how long a restored service may take to start. Its dependents, other deployments and further
// verifications all wait for it.
const restoreTimeout = 20 * time.Minute

// FollowRestore makes the follower accept what is normal after the restore of a backup: failures for a while, and replicas
// without a node in a cluster that has become smaller. migrations is the result of Migrations.
func (f *Follower) FollowRestore(migrations []compose.Dependency) {
	f.isRestored = true
	isAwaited := slices.Contains(migrations, compose.Dependency{Key: f.Service.Key, Condition: compose.Completed})
	f.isBackgroundJob = api.Job(f.Service.Spec.Mode) && !isAwaited
	f.UnplacedBefore = math.MaxInt
}

// excuseRestored takes back the failure of a restored service for as long as its tasks may still recover.
func (f *Follower) excuseRestored(o health.Observation, now time.Time) {
	if !f.isRestored || !f.Done() || f.Result == health.Succeeded {
		return
	}
	if f.firstFailed.IsZero() {
		f.firstFailed = now
	}
	isTrying := slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return !api.Terminal(t.Status.State) })
	isRestarted := f.Failure != nil && now.Sub(f.Failure.Status.Timestamp).Abs() < stableAfter
	if (isTrying || isRestarted) && now.Sub(f.firstFailed) < restoreGrace {
		f.Result, f.Why = health.Pending, ""
	}
}

// acceptBackgroundJob ends the wait for a restored job once it runs steadily, because its work may take hours.
func (f *Follower) acceptBackgroundJob(o health.Observation, now time.Time) {
	if !f.isBackgroundJob || f.Done() {
		return
	}
	isRunning := slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateRunning })
	f.runningSince = health.Since(f.runningSince, isRunning, now)
	if isRunning && now.Sub(f.runningSince) >= stableAfter {
		f.Result = health.Succeeded
	}
}

// limitRestored fails a restored service that has no result after restoreTimeout. Its tasks keep running.
func (f *Follower) limitRestored(now time.Time) {
	if !f.isRestored || f.Done() {
		return
	}
	if f.restoredAt.IsZero() {
		f.restoredAt = now
	}
	if now.Sub(f.restoredAt) >= restoreTimeout {
		f.Result = health.Failed
		f.Why = "not ready after " + restoreTimeout.String() + healthWait(cmp.Or(f.Blocked, f.Checking), now)
	}
}
