package executor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// editService changes the spec that a service has now.
func (d *execution) editService(ctx context.Context, id string, edit func(swarm.ServiceSpec) swarm.ServiceSpec) error {
	return observe.Retry(func() error {
		now, err := d.cluster.ServiceWithReason(ctx, id)
		if err != nil {
			return err
		}
		now.Spec = edit(now.Spec)
		_, _, err = d.cluster.UpdateService(ctx, now.Service, secret.Value{})
		return err
	})
}

// prune removes the services that a deployment or a rollback leaves out, each after its dependents have exited.
func (d *execution) prune(ctx context.Context, services []api.StackObject) error {
	if len(services) == 0 || d.runningAfter == nil {
		return d.removeServices(ctx, services)
	}
	return d.stops().InOrder(ctx, services, d.runningAfter(), func(stage []api.StackObject) error { return d.removeServices(ctx, stage) })
}

// removeServices continues after an error, and returns all errors. A service that no longer exists is no error.
func (d *execution) removeServices(ctx context.Context, services []api.StackObject) error {
	var failed []error
	byName := func(a, b api.StackObject) int { return strings.Compare(a.Name, b.Name) }
	for _, s := range slices.SortedFunc(slices.Values(services), byName) {
		d.emit(events.Writing(planner.VerbRemove, s))
		if err := d.cluster.RemoveService(ctx, s.ID); err != nil && !errdefs.IsNotFound(err) {
			d.emit(events.RemovalFailed(s, err.Error()))
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// clockInterval is the longest wait for a change of the cluster. The rules that only need time to pass, such as those
// for a service without progress, are evaluated that often.
const clockInterval = time.Second

func (d *execution) awaitChange(ctx context.Context) error {
	return d.cluster.AwaitChange(ctx, clockInterval)
}

func (d *execution) stops() observe.Stops {
	return observe.Stops{Stack: d.stack.Name, Services: d.cluster, Nodes: d.cluster, Wait: d.awaitChange}
}

func (d *execution) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.Timeout > 0 {
		return context.WithTimeout(ctx, d.Timeout)
	}
	return context.WithCancel(ctx)
}
