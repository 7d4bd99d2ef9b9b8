package clusterapi

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// BackupSaved records that a client has saved a complete backup.
func BackupSaved(ctx context.Context, c *control.Control, at time.Time) error {
	// Do not accept a time in the future, or a client could suppress the backup warning of "shoal doctor" for years.
	if now := c.Now(); at.After(now) {
		at = now
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		if !at.After(cl.BackupAt) {
			return nil
		}
		cl = cl.CloneForSystemUpdate()
		cl.BackupAt = at.UTC()
		return tx.Put(cl)
	})
}

// BackupEvery returns how often the cluster should be backed up, or 0 if no interval is configured.
func BackupEvery(cl *api.Cluster) time.Duration {
	d, err := parse.Duration(cl.Spec.Labels[control.BackupEvery])
	if err != nil {
		return 0
	}
	return d
}
