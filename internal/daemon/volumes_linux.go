package daemon

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/rpc"
	"shoal/internal/api"
	"shoal/service/volumes"
	"shoal/task/docker"
	"shoal/task/volume"
)

// pathCopyPermit is where the leader says whether a node may write another's copy of a volume.
const pathCopyPermit = "/shoal/volume/permit"

// newVolumeAgent returns what works with this node's volumes.
func newVolumeAgent(engine *docker.Executor, p *peers, state func() *api.NodeState, log *zap.Logger) *volume.Agent {
	return volume.New(volume.Config{
		Engine: engine, State: state, Caller: rpc.Identify, Log: log,
		Exchange: func(ctx context.Context, nodeID, addr, path string, body io.Reader) (io.ReadCloser, error) {
			if now, ok := p.hosts.Addr(nodeID); ok {
				addr = now
			}
			return p.client.Exchange(ctx, nodeID, addr, path, body)
		},
		Permit: func(ctx context.Context, want api.CopyPermission) error {
			return p.client.AskLeader(ctx, pathCopyPermit, want, new(struct{}))
		},
	})
}

func (m *manager) answerCopyPermit(r *http.Request) (any, error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return nil, err
	}
	var p api.CopyPermission
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage("unreadable request for a volume: " + err.Error())
	}
	return struct{}{}, volumes.PermitCopy(m.store.View(), p, nodeID)
}
