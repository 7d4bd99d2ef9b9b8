package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

const (
	// progressDeadline is how long a service of a deployment may go without progress.
	progressDeadline = 10 * time.Minute
	// maxExtension is the most that hooks and restarting tasks add to the deadline. It is finite because a hook can hang,
	// and in a stop-first update the service is down until the deployment fails. A health check has a limit of its own.
	maxExtension = time.Hour - progressDeadline
)

// StallClock remembers the last progress of each service of a deployment. The zero value is ready to use.
type StallClock map[*Follower]*serviceProgress

type serviceProgress struct {
	at time.Time
	// extension is how long after the last progress a task was last seen starting.
	extension time.Duration
	// most is the highest number of tasks that were running or complete at once. A task that restarts is no progress.
	most    int
	rollout string
	// group is the key of the service's anti-affinity group, or "".
	group string
}

func (p *serviceProgress) lastActive() time.Time { return p.at.Add(p.extension) }

// Check fails a service that has made no progress for too long.
func (c *StallClock) Check(f *Follower, o health.Observation, now time.Time) {
	if *c == nil {
		*c = StallClock{}
	}
	last := (*c)[f]
	if last == nil {
		last = &serviceProgress{at: now}
		(*c)[f] = last
	}
	if id := o.Rollouts.Current().ID; id != last.rollout {
		*last = serviceProgress{at: now, rollout: id}
	}
	if n := finishedTasks(o); n > last.most || isWorking(o) {
		last.at, last.most = now, max(n, last.most)
		last.extension = 0
	} else if hasRetriesLeft(o, last.at.Add(maxExtension)) {
		last.extension = now.Sub(last.at)
	} else if isStarting(o) {
		last.extension = max(last.extension, min(now.Sub(last.at), maxExtension))
	}
	last.group = api.ApartKey(o.Service.Spec.Labels)
	// While a service only waits for its turn, the progress of other members counts.
	if last.group != "" && f.Blocked != nil && !isStarting(o) {
		for _, other := range *c {
			if other.group == last.group && other.lastActive().After(last.lastActive()) {
				last.at, last.extension = other.lastActive(), 0
			}
		}
	}
	if limit := progressDeadline + last.extension + plannedWaits(&o.Service.Spec); !f.Done() && now.Sub(last.at) >= limit {
		f.Result, f.Converged = health.Failed, false
		f.Why = "no progress for " + limit.Round(time.Minute).String() + healthWait(cmp.Or(f.Blocked, f.Checking), now)
	}
}

func finishedTasks(o health.Observation) (n int) {
	for _, t := range o.Tasks {
		isCompleteJob := api.Job(o.Service.Spec.Mode) && t.Status.State == swarm.TaskStateComplete
		if t.Status.State == swarm.TaskStateRunning || isCompleteJob {
			n++
		}
	}
	return n
}

// isWorking reports whether a pull, a migration or a conversion of data is running. None of them has a known duration.
// The wait for a dependent counts, too, because that service's stop_grace_period limits it.
func isWorking(o health.Observation) bool {
	for _, t := range o.Tasks {
		isPulling := t.Status.State == swarm.TaskStatePreparing && o.Task(t).Reason.Code == api.ReasonPulling
		awaitsDependent := o.Task(t).Wanted && o.Task(t).Reason.Code == api.ReasonWaitsForDependent
		// A task on a node that is down keeps its last status.
		if !o.Down[t.NodeID] && (isPulling || awaitsDependent || mayChangeData(o, t)) {
			return true
		}
	}
	return false
}

// isStarting reports whether a task runs a lifecycle hook, or has a health check with retries left. A hook may be a
// migration. The spec does not tell how long a health check allows, because the image can define the check.
func isStarting(o health.Observation) bool {
	hasPreStart := o.Service.Spec.Labels[api.PreStartLabel] != ""
	return slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return startsWithoutError(o, t) && (hasPreStart || hasProcess(t)) })
}

// hasRetriesLeft reports whether a task that was created before a moment waits only for its health check. Later tasks do
// not count, or a service that keeps restarting would never fail.
func hasRetriesLeft(o health.Observation, createdBefore time.Time) bool {
	hasPostStart := o.Service.Spec.Labels[api.PostStartLabel] != ""
	return slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool {
		// The message of a task repeats its state once its hooks have finished.
		runsHook := hasPostStart && t.Status.Message != string(swarm.TaskStateStarting)
		return startsWithoutError(o, t) && hasProcess(t) && !runsHook && t.CreatedAt.Before(createdBefore)
	})
}

func startsWithoutError(o health.Observation, t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && t.Status.Err == "" && !o.Down[t.NodeID] && o.Task(t).Wanted
}

func hasProcess(t swarm.Task) bool {
	return t.Status.ContainerStatus != nil && t.Status.ContainerStatus.PID > 0
}

// plannedWaits returns the time for which a service's own settings let one step of an update take.
func plannedWaits(spec *swarm.ServiceSpec) time.Duration {
	settings, _ := api.ReadSettings(spec.Labels) // The managers have validated the labels.
	total := settings.StartTimeout
	var longest time.Duration
	for _, config := range []*swarm.UpdateConfig{spec.UpdateConfig, spec.RollbackConfig} {
		if config != nil {
			longest = max(longest, config.Delay+config.Monitor)
		}
	}
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		if c.Healthcheck != nil {
			total += c.Healthcheck.StartPeriod
		}
		if c.StopGracePeriod != nil {
			total += *c.StopGracePeriod
		}
	}
	return total + longest
}
