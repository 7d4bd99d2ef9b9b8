package executor

import (
	"context"
	"io"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// This file has the reads of package observe, with which clients follow a service, too.

// ServiceWithReason implements observe.Services.
func (k *Cluster) ServiceWithReason(ctx context.Context, ref string) (api.ServiceWithReason, error) {
	return read(ctx, k, access.Services, ref, func(c *control.Control) (api.ServiceWithReason, error) {
		return serviceapi.GetWithReason(c, ref, false)
	})
}

// ServicesWithReasons implements observe.Services.
func (k *Cluster) ServicesWithReasons(ctx context.Context, f filters.Args) ([]api.ServiceWithReason, error) {
	return read(ctx, k, access.Services, "", func(c *control.Control) ([]api.ServiceWithReason, error) {
		return serviceapi.ListWithReasons(c, f, false)
	})
}

// TasksWithReasons implements observe.Services.
func (k *Cluster) TasksWithReasons(ctx context.Context, f filters.Args) ([]api.TaskWithReason, error) {
	return read(ctx, k, access.Services, "", func(c *control.Control) ([]api.TaskWithReason, error) {
		return serviceapi.TasksWithReasons(c, f)
	})
}

// Task returns a task.
func (k *Cluster) Task(ctx context.Context, id string) (swarm.Task, error) {
	return read(ctx, k, access.Services, id, func(c *control.Control) (swarm.Task, error) { return serviceapi.Task(c, id) })
}

// NodeInspectWithRaw implements observe.Nodes.
func (k *Cluster) NodeInspectWithRaw(ctx context.Context, id string) (swarm.Node, []byte, error) {
	node, err := read(ctx, k, access.Nodes, id, func(c *control.Control) (swarm.Node, error) { return clusterapi.Node(c, id) })
	return node, nil, err
}

// TaskLogs implements observe.Nodes.
func (k *Cluster) TaskLogs(ctx context.Context, id string, options container.LogsOptions) (io.ReadCloser, error) {
	return read(ctx, k, access.Services, id, func(c *control.Control) (io.ReadCloser, error) {
		return k.Host.TaskLogs(ctx, c, id, options.Tail)
	})
}

// NodesWithReasons implements observe.Details.
func (k *Cluster) NodesWithReasons(ctx context.Context, f filters.Args) ([]api.NodeWithReason, error) {
	return read(ctx, k, access.Nodes, "", func(c *control.Control) ([]api.NodeWithReason, error) { return clusterapi.NodesWithReasons(c, f) })
}

// Volume implements observe.Details.
func (k *Cluster) Volume(ctx context.Context, name string, params endpoint.VolumeParams) (api.VolumeStatus, error) {
	return read(ctx, k, access.Services, name, func(c *control.Control) (api.VolumeStatus, error) {
		return volumeapi.Get(ctx, c, name, params.Size)
	})
}

// Explain implements observe.Details.
func (k *Cluster) Explain(ctx context.Context, ref string, _ endpoint.ExplainParams) (api.Explanation, error) {
	return read(ctx, k, access.Services, ref, func(c *control.Control) (api.Explanation, error) {
		return serviceapi.ExplainWithProbes(ctx, c, ref)
	})
}
