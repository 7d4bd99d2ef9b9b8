package deployapi

import (
	"context"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// This file has the methods of cluster that read the stored state.

func mayRead(kind access.Kind) endpoint.Rights { return endpoint.May(access.Read, kind) }

// ServiceWithReason implements observe.Services.
func (k *cluster) ServiceWithReason(ctx context.Context, ref string) (api.ServiceWithReason, error) {
	return read(ctx, k, mayRead(access.Services), func(_ context.Context, c *control.Control) (api.ServiceWithReason, error) {
		return serviceapi.GetWithReason(c, ref, false)
	})
}

// ServicesWithReasons implements observe.Services.
func (k *cluster) ServicesWithReasons(ctx context.Context, f filters.Args) ([]api.ServiceWithReason, error) {
	return read(ctx, k, mayRead(access.Services), func(_ context.Context, c *control.Control) ([]api.ServiceWithReason, error) {
		return serviceapi.ListWithReasons(c, f, false)
	})
}

// TasksWithReasons implements observe.Services. The specs of tasks are neither edited nor shown.
func (k *cluster) TasksWithReasons(ctx context.Context, f filters.Args) ([]api.TaskWithReason, error) {
	return call(ctx, k, mayRead(access.Services), func(_ context.Context, c *control.Control) ([]api.TaskWithReason, error) {
		return serviceapi.TasksWithReasons(c, f)
	})
}

// Task implements executor.Cluster.
func (k *cluster) Task(ctx context.Context, id string) (swarm.Task, error) {
	return call(ctx, k, mayRead(access.Services), func(_ context.Context, c *control.Control) (swarm.Task, error) {
		return serviceapi.Task(c, id)
	})
}

// NodesWithReasons implements observe.Details.
func (k *cluster) NodesWithReasons(ctx context.Context, f filters.Args) ([]api.NodeWithReason, error) {
	return call(ctx, k, mayRead(access.Nodes), func(_ context.Context, c *control.Control) ([]api.NodeWithReason, error) {
		return clusterapi.NodesWithReasons(c, f)
	})
}

// NodeList implements observe.Nodes.
func (k *cluster) NodeList(ctx context.Context, options swarm.NodeListOptions) ([]swarm.Node, error) {
	return call(ctx, k, mayRead(access.Nodes), func(_ context.Context, c *control.Control) ([]swarm.Node, error) {
		return clusterapi.Nodes(c, options.Filters)
	})
}

// NodeInspectWithRaw implements observe.Nodes.
func (k *cluster) NodeInspectWithRaw(ctx context.Context, id string) (swarm.Node, []byte, error) {
	node, err := call(ctx, k, mayRead(access.Nodes), func(_ context.Context, c *control.Control) (swarm.Node, error) {
		return clusterapi.Node(c, id)
	})
	return node, nil, err
}

// Networks implements planner.State.
func (k *cluster) Networks(ctx context.Context) ([]network.Summary, error) {
	return call(ctx, k, mayRead(access.Networks), func(_ context.Context, c *control.Control) ([]network.Summary, error) {
		return networkapi.List(c, filters.NewArgs())
	})
}

// Network implements planner.State.
func (k *cluster) Network(ctx context.Context, ref string, withServices bool) (network.Inspect, error) {
	return call(ctx, k, mayRead(access.Networks), func(_ context.Context, c *control.Control) (network.Inspect, error) {
		return networkapi.Get(c, ref, withServices)
	})
}

// Secrets implements planner.State.
func (k *cluster) Secrets(ctx context.Context) ([]swarm.Secret, error) {
	return call(ctx, k, mayRead(access.Secrets), func(_ context.Context, c *control.Control) ([]swarm.Secret, error) {
		found, err := secrets.Secrets(c, filters.NewArgs(), false)
		var all []swarm.Secret
		for _, s := range found {
			all = append(all, s.Secret)
		}
		return all, err
	})
}

// Configs implements planner.State.
func (k *cluster) Configs(ctx context.Context) ([]swarm.Config, error) {
	return read(ctx, k, mayRead(access.Configs), func(_ context.Context, c *control.Control) ([]swarm.Config, error) {
		found, err := secrets.Configs(c, filters.NewArgs(), false)
		var all []swarm.Config
		for _, config := range found {
			all = append(all, config.Config)
		}
		return all, err
	})
}

// Volumes implements planner.State.
func (k *cluster) Volumes(ctx context.Context, params endpoint.VolumeParams) ([]api.VolumeStatus, error) {
	return call(ctx, k, endpoint.Volumes.Rights, func(ctx context.Context, c *control.Control) ([]api.VolumeStatus, error) {
		return volumeapi.List(ctx, c, params.Size), nil
	})
}

// HTTPRoutes implements planner.State.
func (k *cluster) HTTPRoutes(ctx context.Context) ([]api.HTTPRoute, error) {
	return call(ctx, k, endpoint.HTTPRoutes.Rights, func(_ context.Context, c *control.Control) ([]api.HTTPRoute, error) {
		return routeapi.HTTPRoutes(c), nil
	})
}

// CallerRights implements planner.State.
func (k *cluster) CallerRights(ctx context.Context) (api.Rights, error) {
	return call(ctx, k, endpoint.CallerRights.Rights, func(_ context.Context, c *control.Control) (api.Rights, error) {
		return c.Rights(), nil
	})
}

// StackIndex implements planner.State.
func (k *cluster) StackIndex(ctx context.Context, stack string) (endpoint.Index, error) {
	return call(ctx, k, endpoint.StackIndex.Rights, func(_ context.Context, c *control.Control) (endpoint.Index, error) {
		return endpoint.Index{Index: control.StackIndex(c.View(), stack)}, nil
	})
}

// DownServices implements planner.State.
func (k *cluster) DownServices(ctx context.Context, stack string) ([]swarm.ServiceSpec, error) {
	return read(ctx, k, endpoint.DownServices.Rights, func(_ context.Context, c *control.Control) ([]swarm.ServiceSpec, error) {
		return releaseapi.DownServices(c, stack)
	})
}

// ManualChanges implements planner.State.
func (k *cluster) ManualChanges(ctx context.Context, stack string) ([]api.ManualChange, error) {
	return call(ctx, k, mayRead(access.Services), func(_ context.Context, c *control.Control) ([]api.ManualChange, error) {
		return releaseapi.ManualChanges(c, stack)
	})
}

// DeployedValues implements planner.State.
func (k *cluster) DeployedValues(ctx context.Context, stack string) (endpoint.PrivateValues, error) {
	return call(ctx, k, mayUpdateServices, func(_ context.Context, c *control.Control) (endpoint.PrivateValues, error) {
		return variableapi.DeployedValues(c, stack)
	})
}

// RollbackTarget implements planner.State.
func (k *cluster) RollbackTarget(ctx context.Context, stack string, release uint64) (api.Rollback, error) {
	return read(ctx, k, endpoint.PlanStackRollback.Rights, func(ctx context.Context, c *control.Control) (api.Rollback, error) {
		return releaseapi.PlanRollback(ctx, c, stack, release)
	})
}

// StackPreviews implements executor.Cluster.
func (k *cluster) StackPreviews(ctx context.Context) ([]api.StackPreview, error) {
	return call(ctx, k, endpoint.StackPreviews.Rights, func(_ context.Context, c *control.Control) ([]api.StackPreview, error) {
		return releaseapi.Previews(c), nil
	})
}

// Releases implements executor.History.
func (k *cluster) Releases(ctx context.Context, stack string) ([]api.Release, error) {
	return read(ctx, k, endpoint.Releases.Rights, func(_ context.Context, c *control.Control) ([]api.Release, error) {
		return releaseapi.History(c, stack)
	})
}

// Deployments implements executor.History.
func (k *cluster) Deployments(ctx context.Context, stack string) ([]api.DeploymentStatus, error) {
	return call(ctx, k, endpoint.Deployments.Rights, func(_ context.Context, c *control.Control) ([]api.DeploymentStatus, error) {
		return List(c, stack)
	})
}
