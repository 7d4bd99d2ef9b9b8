package daemon

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	sd "github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/volume"
)

// resumeTimeout is how long the start of a container waits for a leader, before the worker tries again.
const resumeTimeout = 10 * time.Second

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
		ExchangePoint: func(ctx context.Context, nodeID, addr string, body io.Reader) (io.ReadCloser, error) {
			if now, ok := p.hosts.Addr(nodeID); ok {
				addr = now
			}
			return volume.PointStream.Exchange(ctx, p.client, nodeID, addr, body)
		},
		PermitPoint: func(ctx context.Context, want api.PointPermission) error {
			return pointapi.PermitCall.Tell(ctx, p.client.ToLeader, want)
		},
	})
}

// volumeHost returns what the volume agent needs to send the last writes without the engine.
func (h *host) volumeHost() volume.Host {
	return volume.Host{
		FindWriters:    h.platform.FindWriters,
		Processes:      h.leases,
		Exits:          h.engine.Conn.Exits,
		IsShuttingDown: h.platform.IsShuttingDown,
		ExtendStop: func(timeout time.Duration) {
			if _, err := sd.SdNotify(false, fmt.Sprint("EXTEND_TIMEOUT_USEC=", timeout.Microseconds())); err != nil {
				h.log.Warn("cannot notify systemd", zap.Error(err))
			}
		},
	}
}

// resumeWriting returns the function for volume.StartGate.Resume. It returns nil if the node cannot contact the managers.
func resumeWriting(leader rpc.Target) func(context.Context, string) error {
	if leader == nil {
		return nil
	}
	return func(ctx context.Context, volume string) error {
		ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
		defer cancel()
		err := volumeapi.ResumeCall.Tell(ctx, leader, volume)
		if errdefs.IsNotFound(err) { // A leader before api.Version07 trusts no final replica.
			return nil
		}
		return err
	}
}

// replicationLag returns a feature if the kernel or the file system of the engine's volumes slows continuous replication down.
func (a *assembly) replicationLag(ctx context.Context) []api.Feature {
	if a.platform.Plane != nil { // A simulated host has no kernel of its own.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	root, err := a.engine.AllVolumes.RootDir(ctx)
	if err != nil {
		return nil
	}
	dir := filepath.Join(root, "volumes")
	if _, err := os.Stat(dir); err != nil {
		return nil
	}
	if why := volume.WhyReplicationLags(dir); why != "" {
		return []api.Feature{volumes.LagFeature(why)}
	}
	return nil
}
