package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// RemoveServices removes some services of a stack as TakeDown does, each after those of them that depend on it have exited.
func (d Deployer) RemoveServices(ctx context.Context, stack string, services []Object) error {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, Options{})
	if err != nil {
		return err
	}
	return run.removeDependentsFirst(ctx, services, run.orderOfRemoval(ctx, services))
}

// orderOfRemoval notes in the stack's last release that services are removed, and returns its depends_on entries. Without
// the entries, the services stop at the same time.
func (d *deployment) orderOfRemoval(ctx context.Context, objects []Object) map[string][]api.Dependency {
	services, _ := splitServices(objects)
	if len(services) == 0 {
		return nil
	}
	answer, _ := keepReleases(ctx, d.cluster, d.stack.Name, namesOf(services)) // An error must not prevent the removal.
	return answer.After
}

// prune removes the objects that a deployment or a rollback leaves out.
func (d *execution) prune(ctx context.Context, objects []Object) error {
	if len(objects) == 0 || d.runningAfter == nil {
		return d.removeAll(ctx, objects)
	}
	return d.removeDependentsFirst(ctx, objects, d.runningAfter())
}

// errStillStopping marks the error of a removal that has ended while it waited for dependents.
var errStillStopping = errors.New("some services still run")

// removeDependentsFirst removes services in the reverse of their start order, and then the other objects. A service is not
// removed before its dependents have exited, because its DNS name and its IP address go with it.
func (d *deployment) removeDependentsFirst(ctx context.Context, objects []Object, after map[string][]api.Dependency) error {
	services, others := splitServices(objects)
	var failed error
	err := d.stopInOrder(ctx, services, after, func(stage []Object) error {
		failed = d.removeAll(ctx, stage)
		return failed // A service that remains keeps its dependencies.
	})
	if err != nil && failed == nil {
		return fmt.Errorf("%w: %w in stack %s", err, errStillStopping, d.stack.Name)
	}
	return errors.Join(failed, d.removeAll(ctx, others))
}

func splitServices(objects []Object) (services, others []Object) {
	for _, o := range objects {
		if o.Kind == api.KindService {
			services = append(services, o)
		} else {
			others = append(others, o)
		}
	}
	return services, others
}

func namesOf(objects []Object) (names []string) {
	for _, o := range objects {
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
}

// stopInOrder calls stop for one stage of the services after another, and waits in between until their tasks have exited.
// It does not wait for the last stage. after has the depends_on entries by the service's name.
func (d *deployment) stopInOrder(ctx context.Context, services []Object, after map[string][]api.Dependency, stop func([]Object) error) error {
	stopped := map[string]bool{}
	for i, members := range stoporder.Stages(namesOf(services), after) {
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
				reserve = max(reserve, stoporder.GracePeriod(t.Spec))
			}
		}
	}
	began := time.Now()
	return d.awaitTasks(ctx, StackFilter(d.stack.Name), func(t swarm.Task) bool {
		hasTime := !hasDeadline || time.Until(deadline) > reserve+removalMargin
		return isStopping(t) && hasTime && time.Since(began) < stoporder.ExitLimit(t.Spec)
	})
}
