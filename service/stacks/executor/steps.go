package executor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// writeService gives a service its new spec, and returns the ID of the rollout that this has started, or "". It keeps the
// stored registry credentials if auth is empty.
func (d *execution) writeService(ctx context.Context, s swarm.Service, auth secret.Value) (rollout string, warnings []string, err error) {
	run := func(ctx context.Context, c *control.Control, spec swarm.ServiceSpec) ([]string, error) {
		update := serviceapi.UpdateRequest{Spec: spec, Version: s.Version.Index, RegistryAuth: auth.Reveal()}
		if err := serviceapi.Update(control.OnRollout(ctx, func(id string) { rollout = id }), c, s.ID, update); err != nil {
			return nil, err
		}
		return append(serviceapi.Warnings(ctx, c, s.ID), serviceapi.ScaleWarnings(c, s.ID, &spec)...), nil
	}
	warnings, err = write(ctx, d.cluster, access.Update, access.Services, s.Spec.Name, client.WithTaggedImage(s.Spec), run)
	return rollout, warnings, err
}

// pull pulls an image on a node of a service.
func (d *execution) pull(ctx context.Context, id, image string) (endpoint.PullResult, error) {
	rights := endpoint.PullForService.Rights
	step := Step{Verb: rights.Verb, Kind: rights.Kind, Name: id}
	return call(ctx, d.cluster, step, func(ctx context.Context, c *control.Control) (endpoint.PullResult, error) {
		return serviceapi.Pull(ctx, c, feature.Body[endpoint.PullRequest]{Ref: id, Body: endpoint.PullRequest{Image: image}})
	})
}

// downNodes returns the IDs of the nodes that are down. A role that cannot list the nodes waits for all tasks.
func (d *execution) downNodes(ctx context.Context) map[string]bool {
	down, _ := read(ctx, d.cluster, access.Nodes, "", func(c *control.Control) (map[string]bool, error) {
		down := map[string]bool{}
		for n := range c.Visible().Nodes.All() {
			if n.Status.State == swarm.NodeStateDown {
				down[n.ID] = true
			}
		}
		return down, nil
	})
	return down
}

// runningAfter returns the depends_on entries of the stack's last release, by the service's name.
func (d *execution) runningAfter() map[string][]api.Dependency {
	return releases.Dependencies(d.cluster.Leader.View(), d.stack.Name)
}

// editService changes the spec that a service has now.
func (d *execution) editService(ctx context.Context, id string, edit func(swarm.ServiceSpec) swarm.ServiceSpec) error {
	return observe.Retry(func() error {
		now, err := d.cluster.ServiceWithReason(ctx, id)
		if err != nil {
			return err
		}
		now.Spec = edit(now.Spec)
		_, _, err = d.writeService(ctx, now.Service, secret.Value{})
		return err
	})
}

// prune removes the services that a deployment or a rollback leaves out, each after its dependents have exited.
func (d *execution) prune(ctx context.Context, services []api.StackObject) error {
	if len(services) == 0 {
		return nil
	}
	return d.stops().InOrder(ctx, services, d.runningAfter(), func(stage []api.StackObject) error { return d.removeServices(ctx, stage) })
}

// removeServices continues after an error, and returns all errors. A service that no longer exists is no error.
func (d *execution) removeServices(ctx context.Context, services []api.StackObject) error {
	var failed []error
	byName := func(a, b api.StackObject) int { return strings.Compare(a.Name, b.Name) }
	for _, s := range slices.SortedFunc(slices.Values(services), byName) {
		d.emit(events.Writing(planner.VerbRemove, s))
		err := writeOnly(ctx, d.cluster, access.Remove, access.Services, s.Name, s.ID, serviceapi.Remove)
		if err != nil && !errdefs.IsNotFound(err) {
			d.emit(events.RemovalFailed(s, err.Error()))
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

func (d *execution) awaitChange(ctx context.Context) error {
	return d.cluster.AwaitChange(ctx, clockInterval)
}

func (d *execution) stops() observe.Stops {
	return observe.Stops{Stack: d.stack.Name, Services: d.cluster, Down: d.downNodes, Wait: d.awaitChange}
}

func (d *execution) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.Timeout > 0 {
		return context.WithTimeout(ctx, d.Timeout)
	}
	return context.WithCancel(ctx)
}
