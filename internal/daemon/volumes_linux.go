package daemon

import (
	"context"
	"io"

	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/rpc"
	"shoal/service/volumes/volumeapi"
	"shoal/task/docker"
	"shoal/task/volume"
)

// newVolumeAgent returns the agent that manages the volumes on this node.
func newVolumeAgent(engine *docker.Engine, p *peers, state func() *api.NodeState, log *zap.Logger) *volume.Agent {
	return volume.New(volume.Config{
		Engine:     engine.AllVolumes,
		AdoptFiles: engine.ProjectFiles.Adopt,
		State:      state,
		Caller:     rpc.Identify,
		Log:        log,
		Exchange: func(ctx context.Context, nodeID, addr string, body io.Reader) (io.ReadCloser, error) {
			if now, ok := p.hosts.Addr(nodeID); ok {
				addr = now
			}
			return volume.CopyStream.Exchange(ctx, p.client, nodeID, addr, body)
		},
		Permit: func(ctx context.Context, want api.CopyPermission) error {
			return volumeapi.CopyPermitCall.Tell(ctx, p.client.ToLeader, want)
		},
	})
}
