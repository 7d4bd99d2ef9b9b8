package observe

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// Stops waits for the tasks of a stack to exit.
type Stops struct {
	Stack    string
	Services Services
	// Down returns the IDs of the nodes that are down.
	Down func(context.Context) map[string]bool
	// Wait returns when tasks may have changed, and at least once a second. An error ends the wait.
	Wait func(context.Context) error
}

// InOrder calls stop for one stage of the services after another, and waits in between until their tasks have exited.
// It does not wait for the last stage. after has the depends_on entries by the service's name.
func (d Stops) InOrder(ctx context.Context, services []api.StackObject, after map[string][]api.Dependency, stop func([]api.StackObject) error) error {
	stopped := map[string]bool{}
	for i, members := range stoporder.Stages(NamesOf(services), after) {
		stage := slices.DeleteFunc(slices.Clone(services), func(s api.StackObject) bool { return !slices.Contains(members, s.Name) })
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
func (d Stops) awaitDependents(ctx context.Context, services map[string]bool) error {
	isStopping := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateRemove || services[t.ServiceID] && t.Labels[api.OneOffLabel] == ""
	}
	deadline, hasDeadline := ctx.Deadline()
	var reserve time.Duration
	if hasDeadline {
		tasks, err := TasksOf(ctx, d.Services, StackFilter(d.Stack))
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
	return d.AwaitTasks(ctx, StackFilter(d.Stack), func(t swarm.Task) bool {
		hasTime := !hasDeadline || time.Until(deadline) > reserve+removalMargin
		return isStopping(t) && hasTime && time.Since(began) < stoporder.ExitLimit(t.Spec)
	})
}

// NamesOf returns the sorted names of objects.
func NamesOf(objects []api.StackObject) (names []string) {
	for _, o := range objects {
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
}

// AwaitTasks waits until the selected tasks have exited, or their nodes are down.
func (d Stops) AwaitTasks(ctx context.Context, filter filters.Args, isSelected func(swarm.Task) bool) error {
	var down map[string]bool
	mayRun := func(t swarm.Task) bool {
		isPlaced := t.NodeID != "" && !down[t.NodeID] && t.Status.State != swarm.TaskStatePending
		return isPlaced && !api.Terminal(t.Status.State) && isSelected(t)
	}
	for {
		down = d.Down(ctx)
		tasks, err := TasksOf(ctx, d.Services, filter)
		if err != nil || !slices.ContainsFunc(tasks, mayRun) {
			return err
		}
		if err := d.Wait(ctx); err != nil {
			return err
		}
	}
}
