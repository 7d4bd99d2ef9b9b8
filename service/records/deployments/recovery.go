package deployments

import (
	"context"
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const recoveryProblem = "the deployment was stopped, because the swarm was restored from a backup or recovered with --force-new-cluster"

// AfterRecovery finishes all deployments after a restore or a forced new cluster, and reverts none. The state may be weeks
// old, and tasks that crash now say nothing about their release.
func AfterRecovery(ctx context.Context, state *store.Store, now time.Time) error {
	for d := range state.View().Deployments.All() {
		if d.Status.Phase == api.DeploymentFinished {
			continue
		}
		// The logs of all stacks may not fit into one Raft entry.
		if err := state.Update(ctx, func(tx *store.Tx) error { return abandon(tx, d.ID, now) }); err != nil {
			return err
		}
	}
	return nil
}

// abandon finishes a deployment where it is. A deployment without a result fails.
func abandon(tx *store.Tx, id string, now time.Time) error {
	d, ok := tx.Deployments.Get(id)
	if !ok {
		return nil
	}
	d = api.Clone(d)
	if d.Status.HasEnded() {
		return Finish(tx, d, now)
	}
	d.Status.Result, d.Status.Problem, d.Status.EndedAt = api.ReleaseFailed, recoveryProblem, now.UTC()
	if d.Status.Phase == api.DeploymentRollingBack {
		d.Status.Result = api.ReleaseRollbackFailed
	}
	log := &api.DeploymentLog{Meta: api.Meta{ID: id}, Error: &api.DeploymentError{Message: recoveryProblem + ": deploy again, or roll back"}}
	if stored, ok := tx.DeploymentLogs.Get(id); ok {
		log.Events = stored.Events
	}
	return errors.Join(tx.Put(log), Finish(tx, d, now))
}
