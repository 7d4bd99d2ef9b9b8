package membership

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// lockRetry is the delay before a failed disk write is retried, and before managers that have not yet applied
// a new autolock setting are checked again.
const lockRetry = time.Second

// KeepLocked applies each change of the cluster's autolock setting to this manager's data key, until ctx is canceled.
func (m *Manager) KeepLocked(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		c := m.cfg.Store.View().Cluster()
		if c == nil {
			return 0
		}
		changed, err := m.cfg.KeyStore.applyLock(c.Lock)
		if err != nil {
			m.cfg.Log.Error("cannot save the data key; after a restart, the previous unlock key applies", zap.Error(err))
			return lockRetry
		}
		if changed {
			m.cfg.Log.Info("applied a new autolock setting to the data key", zap.Bool("locked", !c.Lock.Key.IsZero()), zap.Uint64("epoch", c.Lock.Epoch))
		}
		return 0
	}, api.KindCluster)
}

// retireKeys removes old unlock keys once no manager needs them to decrypt the data key on its disk. It runs
// while this manager is the leader.
func (m *Manager) retireKeys(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		c := m.cfg.Store.View().Cluster()
		if c == nil || len(c.Lock.Previous) == 0 {
			return 0
		}
		if !m.allAppliedLock(ctx, c.Lock.Epoch) {
			return lockRetry
		}
		if err := clusterapi.RetireUnlockKeys(ctx, m.cfg.Control, c.Lock.Epoch); err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("cannot remove unused unlock keys; retrying", zap.Error(err))
			return lockRetry
		}
		return 0
	}, api.KindCluster, api.KindNode)
}

// allAppliedLock reports whether every manager has saved the autolock setting with the given epoch, or a newer one,
// to its disk.
func (m *Manager) allAppliedLock(ctx context.Context, epoch uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	for n := range m.cfg.Store.View().Nodes.All() {
		if n.Role != swarm.NodeRoleManager {
			continue
		}
		took := m.cfg.KeyStore.epoch()
		if n.ID != m.Self {
			var err error
			if took, err = LockCall.Ask(ctx, m.cfg.Client.ToNode(n.ID, n.Addr), rpc.None{}); err != nil {
				return false
			}
		}
		if took < epoch {
			return false
		}
	}
	return true
}
