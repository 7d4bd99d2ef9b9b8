package deploy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A worker needs its queue and its database to finish a job after the stop signal. So services that stop together do so in
// the reverse of their start order.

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

// stopInOrder calls stop for one stage of the services after another, and waits in between until their tasks have exited.
// It does not wait for the last stage. after has the depends_on entries by the service's name.
func (d *deployment) stopInOrder(ctx context.Context, services []Object, after map[string][]api.Dependency, stop func([]Object) error) error {
	// A service that an interrupted "down" has removed keeps its stage, because its tasks may still be stopping.
	names := slices.Collect(maps.Keys(after))
	for _, s := range services {
		if _, isKnown := after[s.Name]; !isKnown {
			names = append(names, s.Name)
		}
	}
	// Each service stops as late as it can, because others may use it without depends_on, as they use a database's sidecar.
	stages := StartOrder(names, func(name, on string) bool {
		return slices.ContainsFunc(after[name], func(dependency api.Dependency) bool { return dependency.Service == on })
	})
	slices.Reverse(stages)
	stopped := map[string]bool{}
	for i, members := range stages {
		stage := slices.DeleteFunc(slices.Clone(services), func(s Object) bool { return !slices.Contains(members, s.Name) })
		if i > 0 && len(stage) > 0 {
			if err := d.awaitDependents(ctx, stopped); err != nil {
				return err
			}
		}
		if err := stop(stage); err != nil {
			return err
		}
		for _, s := range stage {
			stopped[s.ID] = true
		}
	}
	return nil
}

// exitMargin is how long a task may take to exit in addition to the stop_grace_period that it sets.
const exitMargin = time.Minute

// removalMargin is the time that a removal needs in addition to the stop_grace_period of its tasks.
const removalMargin = 10 * time.Second

// awaitDependents waits for the exit of the stack's removed tasks, and of the tasks of the services with the given IDs. It
// does not wait for a node that is down, or for a task that its node fails to kill. If ctx has a deadline, it returns early
// enough that the other tasks can exit in time.
func (d *deployment) awaitDependents(ctx context.Context, services map[string]bool) error {
	isStopping := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateRemove || services[t.ServiceID] && t.Labels[api.OneOffLabel] == ""
	}
	deadline, hasDeadline := ctx.Deadline()
	var reserve time.Duration
	if hasDeadline {
		tasks, err := d.docker.TaskList(ctx, swarm.TaskListOptions{Filters: StackFilter(d.stack.Name)})
		if err != nil {
			return err
		}
		for _, t := range tasks {
			if !isStopping(t) && !api.Terminal(t.Status.State) {
				reserve = max(reserve, stopGracePeriod(t))
			}
		}
	}
	began := time.Now()
	return d.awaitTasks(ctx, StackFilter(d.stack.Name), func(t swarm.Task) bool {
		limit := exitMargin + 2*stopGracePeriod(t) // The pre_stop hooks get the same time as the container.
		hasTime := !hasDeadline || time.Until(deadline) > reserve+removalMargin
		return isStopping(t) && hasTime && time.Since(began) < limit
	})
}

func stopGracePeriod(t swarm.Task) time.Duration {
	if c := t.Spec.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		return *c.StopGracePeriod
	}
	return api.DefaultStopGrace
}
