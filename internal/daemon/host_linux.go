package daemon

import (
	"context"
	"io"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/membership"
	hostagent "github.com/shoal-cluster/shoal/task/host"
	"github.com/shoal-cluster/shoal/task/remote"
)

// newHostAgent returns the component that upgrades this daemon and reboots the real host.
func newHostAgent(cfg Config) remote.Host {
	return hostagent.NewAgent(hostagent.Config{
		DataDir:    cfg.DataDir,
		Socket:     cfg.Socket,
		Version:    cfg.Build.Version,
		Allowed:    cfg.Maintenance,
		DataFormat: membership.StoredFormat,
	})
}

func exemptFromNeedrestart(ctx context.Context, log *zap.Logger) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := hostagent.ExemptFromNeedrestart(ctx); err != nil {
		log.Warn("cannot exempt the daemon from needrestart", zap.Error(err))
	}
}

// InstallUpgrade runs the helper process that replaces the daemon with the given data directory.
func InstallUpgrade(ctx context.Context, dataDir string) error {
	return hostagent.Install(ctx, dataDir, membership.StoredFormat, awaitsUnlockKey)
}

// InstallSelf installs the running binary as this host's daemon.
func InstallSelf(ctx context.Context, request release.Installation, out io.Writer) error {
	return hostagent.InstallSelf(ctx, request, membership.StoredFormat, out)
}

// awaitsUnlockKey reports whether the daemon on a socket is a locked manager.
func awaitsUnlockKey(ctx context.Context, socket string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	info, err := client.GetDocker[struct{ Swarm swarm.Info }](ctx, client.NewUnix(socket), "/info")
	return err == nil && info.Swarm.LocalNodeState == swarm.LocalNodeStateLocked
}
