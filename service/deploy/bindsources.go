package deploy

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"shoal/cluster/endpoint"
)

// adaptBindMounts removes the option that creates the missing source of a bind mount, if a leader of release 0.3.0
// could give the task to a node that rejects the option. A later leader avoids such nodes. It returns a warning.
func (p *planner) adaptBindMounts(ctx context.Context, op Operation) (warnings []string) {
	container := op.service.Spec.TaskTemplate.ContainerSpec
	if !slices.ContainsFunc(container.Mounts, createsSource) || !p.mayRejectCreatedSources(ctx) {
		return nil
	}
	container.Mounts = slices.Clone(container.Mounts)
	for i, m := range container.Mounts {
		if createsSource(m) {
			options := *m.BindOptions
			options.CreateMountpoint = false
			container.Mounts[i].BindOptions = &options
		}
	}
	return []string{"the sources of bind mounts must already exist on the nodes: the leader runs an older version of shoal, " +
		"which needs Docker Engine 23 or later to create them"}
}

// mayRejectCreatedSources reports whether the leader runs release 0.3.0, and a node has an engine that cannot create
// the source of a bind mount. If the cluster does not say, the mounts stay as they are, and a node names the problem.
func (p *planner) mayRejectCreatedSources(ctx context.Context) bool {
	// A later leader has this endpoint, and refuses the empty image name without any work.
	if _, err := p.cluster.ImageVolumes(ctx, endpoint.ImageVolumesParams{}); !errdefs.IsNotFound(err) {
		return false
	}
	nodes, err := p.docker.NodeList(ctx, swarm.NodeListOptions{})
	return err == nil && slices.ContainsFunc(nodes, func(n swarm.Node) bool {
		engine := n.Description.Engine.EngineVersion
		return engine != "" && versions.LessThan(engine, "23")
	})
}

func createsSource(m mount.Mount) bool { return m.BindOptions != nil && m.BindOptions.CreateMountpoint }
