package membership

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/clusterapi"
	"shoal/internal/api"
)

// lockRetry is the pause before a failed disk write is retried, and before managers
// that have not applied a new lock are asked again.
const lockRetry = time.Second

// KeepLocked applies each new lock of the cluster to this manager's data key, until
// ctx ends.
func (m *Manager) KeepLocked(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		c := m.cfg.Store.View().Cluster()
		if c == nil {
			return 0
		}
		changed, err := m.cfg.KeyStore.take(c.Lock)
		if err != nil {
			m.cfg.Log.Error("cannot save the data key; after a restart, the previous unlock key applies", zap.Error(err))
			return lockRetry
		}
		if changed {
			m.cfg.Log.Info("the lock of the data key changed", zap.Bool("locked", !c.Lock.Key.IsZero()), zap.Uint64("epoch", c.Lock.Epoch))
		}
		return 0
	}, api.KindCluster)
}

// retireKeys removes unlock keys that no manager's disk needs any more, while this
// manager leads.
func (m *Manager) retireKeys(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		c := m.cfg.Store.View().Cluster()
		if c == nil || len(c.Lock.Previous) == 0 {
			return 0
		}
		if !m.allTook(ctx, c.Lock.Epoch) {
			return lockRetry
		}
		if err := clusterapi.RetireUnlockKeys(ctx, m.cfg.Control, c.Lock.Epoch); err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("cannot remove unused unlock keys; retrying", zap.Error(err))
			return lockRetry
		}
		return 0
	}, api.KindCluster, api.KindNode)
}

// allTook reports whether every manager's disk has this lock or a newer one.
func (m *Manager) allTook(ctx context.Context, epoch uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	for n := range m.cfg.Store.View().Nodes.All() {
		if n.Role != swarm.NodeRoleManager {
			continue
		}
		took := m.cfg.KeyStore.epoch()
		if n.ID != m.Self {
			if err := m.cfg.Client.Get(ctx, n.ID, n.Addr, PathLock, &took); err != nil {
				return false
			}
		}
		if took < epoch {
			return false
		}
	}
	return true
}
