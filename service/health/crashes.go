package health

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// crashLimit is how many crashes of one replica show that a revision is broken. One event can crash each replica once.
	crashLimit = 2
	// dependencyLead is how long before a crash an outage of a dependency still explains the crash, because programs
	// retry for a while before they exit.
	dependencyLead = 30 * time.Second
	// dependencyLag is how long the managers may need to learn that a dependency was down at the time of a crash.
	dependencyLag = 5 * time.Second
)

// StoredService is a service with all its stored tasks, including those that have exited.
type StoredService struct {
	Service *api.Service
	Tasks   []*api.Task
}

// CrashQuery selects the tasks that FindCrashes evaluates.
type CrashQuery struct {
	StoredService
	// Revision and Since select the tasks of one revision that were created at or after a time.
	Revision string
	Since    time.Time
	// Dependencies are the services whose outage excuses a crash.
	Dependencies []StoredService
	// NodeDown reports whether a node is down or has left the cluster.
	NodeDown func(id string) bool
}

// Crashes is the result of FindCrashes.
type Crashes struct {
	// Last is the task that crashed last, or nil. IsRepeated is set if one replica has crashed at least twice.
	Last       *api.Task
	IsRepeated bool
	// Recheck, if set, is a time at which the result may change although no task changes.
	Recheck time.Time
}

// FindCrashes finds the selected tasks that have crashed through their own fault. A task that ended with its host or engine
// does not count, and neither does a task that crashed while a dependency was down.
//
// It sees only the crashes that the task history still has.
func FindCrashes(q CrashQuery, now time.Time) (found Crashes) {
	if api.Job(q.Service.Spec.Mode) {
		return found
	}
	type replica struct {
		slot int
		node string
	}
	crashes := map[replica]int{}
	for _, t := range q.Tasks {
		selected := t.Revision == q.Revision && t.OneOff == nil && !t.CreatedAt.Before(q.Since)
		if !selected || !hasCrashed(t, q.Service.Spec) || q.excuses(t) {
			continue
		}
		// The leader's clock has set UpdatedAt, so the wait does not depend on the clock of the task's node.
		if known := t.UpdatedAt.Add(dependencyLag); len(q.Dependencies) > 0 && now.Before(known) {
			if found.Recheck.IsZero() || known.Before(found.Recheck) {
				found.Recheck = known
			}
			continue
		}
		at := replica{t.Slot, t.Home}
		crashes[at]++
		found.IsRepeated = found.IsRepeated || crashes[at] >= crashLimit
		if found.Last == nil || t.Status.Timestamp.After(found.Last.Status.Timestamp) {
			found.Last = t
		}
	}
	return found
}

// hasCrashed reports whether the program of a task has exited or become unhealthy, although it was meant to keep running.
func hasCrashed(t *api.Task, spec swarm.ServiceSpec) bool {
	if t.Resumable || t.Status.ContainerStatus == nil {
		return false
	}
	switch t.StatusReason().Code {
	case api.ReasonInterrupted, api.ReasonStoppedOutside, api.ReasonStartFailed, api.ReasonLeaseExpired, api.ReasonLeaseLost:
		return false
	}
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateComplete && IsServer(spec)
}

// excuses reports whether a dependency may have been down when a task crashed.
func (q CrashQuery) excuses(crashed *api.Task) bool {
	from := crashed.Status.Timestamp.Add(-dependencyLead)
	if crashed.CreatedAt.After(from) {
		from = crashed.CreatedAt
	}
	return slices.ContainsFunc(q.Dependencies, func(d StoredService) bool {
		return !q.hasServed(d, from, crashed.Status.Timestamp)
	})
}

// hasServed reports whether a dependency is known to have served during a whole period.
func (q CrashQuery) hasServed(d StoredService, from, to time.Time) bool {
	mode := d.Service.Spec.Mode
	sleeps := mode.Replicated != nil && api.Replicas(mode) == 0 && d.Service.Spec.Labels[api.AutoscaleLabel] != ""
	if api.Job(mode) || sleeps {
		return true
	}
	return slices.ContainsFunc(d.Tasks, func(t *api.Task) bool {
		switch {
		case t.OneOff != nil:
			return false
		case t.Status.State == swarm.TaskStateComplete: // This is a setup step that has done its work.
			return !IsServer(d.Service.Spec) && !ended(t.DesiredState) && !t.Status.Timestamp.After(to)
		}
		serves := StoredTask(t).Serves() && !ended(t.DesiredState) && !t.Unhealthy && !q.NodeDown(t.NodeID)
		return serves && !t.Status.Timestamp.After(from)
	})
}
