package docker

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TryCreate creates a container without an image, and removes it without starting it. The container has the label of
// log probes, so sweepLogProbes removes it after a timeout.
func (e *Executor) TryCreate(ctx context.Context, clusterID string) api.Attempt {
	c, err := e.conn.engine(ctx)
	if err != nil {
		return api.Attempt{} // The node's status reports an engine that is unavailable.
	}
	probe := &container.Config{
		Cmd:    []string{"never-started"},
		Labels: map[string]string{labelCluster: clusterID, labelLogProbe: "true"},
	}
	made, err := createContainer(ctx, c, "shoal-self-test-"+api.NewID(), probe, &container.HostConfig{NetworkMode: "none"}, nil)
	switch {
	case err == nil:
		_ = c.ContainerRemove(ctx, made.ID, container.RemoveOptions{})
		return api.Attempt{Succeeded: true}
	case ctx.Err() != nil:
		return api.Attempt{Problem: "the engine did not answer in time", TimedOut: true}
	case errdefs.IsInternal(err):
		return api.Attempt{Problem: oneLine(err.Error())}
	}
	return api.Attempt{} // An authorization plugin may refuse this container, and still accept those of tasks.
}
