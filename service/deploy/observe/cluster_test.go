package observe

import (
	"context"
	"encoding/json"
	"io"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// fakeCluster has volumes and tasks in JSON, and no nodes.
type fakeCluster struct {
	Details
	Nodes
	volumes map[string]string
	tasks   string
	log     string
}

func (c fakeCluster) Volume(_ context.Context, name string, _ endpoint.VolumeParams) (status api.VolumeStatus, err error) {
	err = json.Unmarshal([]byte(c.volumes[name]), &status)
	return status, err
}

func (c fakeCluster) TasksWithReasons(context.Context, filters.Args) (tasks []api.TaskWithReason, err error) {
	err = json.Unmarshal([]byte(c.tasks), &tasks)
	return tasks, err
}

func (fakeCluster) NodeInspectWithRaw(context.Context, string) (swarm.Node, []byte, error) {
	return swarm.Node{}, nil, errdefs.ErrNotFound
}

func (c fakeCluster) TaskLogs(context.Context, string, container.LogsOptions) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(c.log)), nil
}
