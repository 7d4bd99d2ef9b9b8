// Package stoporder has the rules by which a service stops before the services that it depends on. A worker needs its
// queue and its database to finish a job after the stop signal.
package stoporder

import (
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// StartOrder splits services into stages. Each service comes in a later stage than its dependencies. Pass all services of
// a stack, because a service may depend on another only through a third, such as a completed migration.
func StartOrder[T any](services []T, dependsOn func(s, on T) bool) (stages [][]T) {
	for len(services) > 0 {
		var ready, waiting []T
		for _, s := range services {
			if slices.ContainsFunc(services, func(other T) bool { return dependsOn(s, other) }) {
				waiting = append(waiting, s)
			} else {
				ready = append(ready, s)
			}
		}
		if len(ready) == 0 { // The files have a cycle, which "up" refuses.
			return append(stages, waiting)
		}
		stages, services = append(stages, ready), waiting
	}
	return stages
}

// Stages splits the named services into the stages in which they stop. after has the stack's depends_on entries by the
// service's name. Each service stops as late as it can, because others may use it without depends_on, as they use a
// database's sidecar. A stage is empty if none of its services is named: an interrupted removal may have removed them, and
// their tasks may still be stopping.
func Stages(services []string, after map[string][]api.Dependency) [][]string {
	all := slices.AppendSeq(slices.Clone(services), maps.Keys(after))
	slices.Sort(all)
	stages := StartOrder(slices.Compact(all), func(name, on string) bool {
		return slices.ContainsFunc(after[name], func(d api.Dependency) bool { return d.Service == on })
	})
	slices.Reverse(stages)
	for i, stage := range stages {
		stages[i] = slices.DeleteFunc(stage, func(name string) bool { return !slices.Contains(services, name) })
	}
	return stages
}

// exitMargin is how long a task may take to exit in addition to the stop_grace_period that it sets.
const exitMargin = time.Minute

// ExitLimit returns how long a dependency waits for a task that was told to stop. Its node may fail to kill it.
func ExitLimit(task swarm.TaskSpec) time.Duration {
	return exitMargin + 2*GracePeriod(task) // The pre_stop hooks get the same time as the container.
}

// GracePeriod returns the stop_grace_period of a task.
func GracePeriod(task swarm.TaskSpec) time.Duration {
	if c := task.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		return *c.StopGracePeriod
	}
	return api.DefaultStopGrace
}

// StopsEarly reports whether the only task of a service may stop before its dependencies do, because the update from had to
// next will stop that task first anyway. listening is what the task's node has found, or nil.
func StopsEarly(had, next *swarm.ServiceSpec, listening *api.Listening) bool {
	for _, spec := range []*swarm.ServiceSpec{had, next} {
		// A sidecar stops with its owner. A member of an anti-affinity group that is down would hold up the other members.
		inGroup := spec.Labels[api.SidecarOfLabel] != "" || spec.Labels[api.ApartLabel] != ""
		if inGroup || api.Job(spec.Mode) || spec.Labels[api.ScheduleLabel] != "" || api.Replicas(spec.Mode) > 1 {
			return false
		}
	}
	// A task that new constraints move to another node runs until its replacement does. A task also serves until its
	// pre-update command has succeeded.
	isReplacedInPlace := slices.Equal(constraints(had), constraints(next))
	return isReplacedInPlace && next.Labels[api.BeforeLabel] == "" && StopsFirst(next, listening)
}

// StopsFirst reports whether the order of an update to a spec is stop-first for a task. listening may be nil.
func StopsFirst(spec *swarm.ServiceSpec, listening *api.Listening) bool {
	if spec.UpdateConfig == nil || spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst {
		return true
	}
	return spec.Labels[api.DefaultOrderLabel] != "" && listening != nil && listening.NoPorts
}

func constraints(spec *swarm.ServiceSpec) []string {
	if p := spec.TaskTemplate.Placement; p != nil {
		return p.Constraints
	}
	return nil
}
