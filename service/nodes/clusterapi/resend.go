package clusterapi

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// resendPause is the time between two looks at the managers' versions. Nodes change too often to read all of them each time.
const resendPause = time.Second

// ResendAfterUpgrades gives all managers the same objects again after the last of them has been upgraded. Until then,
// older managers drop the fields that they do not know; see store.Resend.
func ResendAfterUpgrades(ctx context.Context, c *control.Control) error {
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		if err := resendIfUpgraded(ctx, c.Store); err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot send the cluster state to upgraded managers; retrying", zap.Error(err))
			again = resendPause
		}
		notify.Sleep(ctx, resendPause)
		return again
	}, api.KindNode)
}

func resendIfUpgraded(ctx context.Context, s *store.Store) error {
	v := s.View()
	version, managers := managersVersion(v)
	if v.Cluster() == nil || managers < 2 || version == v.Cluster().CopiesVersion {
		return nil
	}
	if version > v.Cluster().CopiesVersion && version >= api.OldestVersion {
		if err := s.Resend(ctx); err != nil {
			return err
		}
	}
	return s.Update(ctx, func(tx *store.Tx) error {
		next := tx.Cluster().CloneForSystemUpdate()
		next.CopiesVersion = version
		return tx.Put(next)
	})
}

// managersVersion returns the lowest version of the managers that have reported one, and their number.
func managersVersion(v *store.View) (version api.ClusterVersion, managers int) {
	version = api.CurrentVersion
	for n := range v.Nodes.All() {
		if n.Role == swarm.NodeRoleManager && len(n.Features) > 0 {
			version = min(version, api.VersionOf(n.Features))
			managers++
		}
	}
	return version, managers
}
