package executor

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/rules/writers"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// restoreService asks the cluster to restore a service to its state in the release that the stack is being
// rolled back to.
func (a *applier) restoreService(ctx context.Context, op planner.Operation) (applied, error) {
	if rollout := a.earlierRestore(ctx, op); rollout != "" {
		return applied{id: op.ID, changed: true, rollout: rollout}, a.startIfReplaced(ctx, op)
	}
	if op.Verb == planner.VerbUpdate { // This is the new run of an unchanged job: see planUnchangedService.
		return a.updateService(ctx, op, op.Had.Spec)
	}
	if op.Verb == planner.VerbKeep {
		a.emit(events.Entry{Type: api.EventUnchanged, Name: op.Name, ID: op.ID})
		if u := op.Had.UpdateStatus; u != nil && u.State == swarm.UpdateStateUpdating {
			// An earlier rollback or deployment started this update, but its result counts as the result of this rollback.
			return applied{id: op.ID, changed: true}, nil
		}
		return applied{id: op.ID, before: op.Had.UpdateStatus}, nil
	}
	a.emit(writing(op))
	id, rollout, err := a.restore(ctx, op)
	if err == nil {
		err = a.startIfReplaced(ctx, op)
	}
	return applied{id: id, changed: true, rollout: rollout, before: op.Had.UpdateStatus}, err
}

// restore returns a service, secret or config to its state in the target release of a rollback.
func (a *applier) restore(ctx context.Context, op planner.Operation) (id, rollout string, err error) {
	step := releaseapi.RollbackStep{To: a.release, Kind: op.Kind, Name: op.Name}
	done, rollout, err := a.cluster.RestoreObject(ctx, a.stack.Name, step)
	if err != nil {
		return "", "", fmt.Errorf("failed to roll back %s %s: %w", op.Kind, op.Name, err)
	}
	a.warn(done.Warnings...)
	if done.IsJobKept {
		a.emit(events.Entry{Type: api.EventJobKept, Name: op.Name, Version: a.release})
	}
	return done.ID, rollout, nil
}

// earlierRestore is Checkpoint.EarlierStep for the steps of a rollback.
func (a *applier) earlierRestore(ctx context.Context, op planner.Operation) string {
	if !a.isResumed || op.ID == "" {
		return ""
	}
	now, err := a.cluster.ServiceWithReason(ctx, op.ID)
	if err != nil {
		return "" // The step's own request reports the error.
	}
	return a.checkpoint.EarlierStep(a.id, now.Rollouts)
}

// startIfReplaced starts a service that a rollback has restored, if a deployment had stopped it for a replacement. The
// restore alone leaves a service stopped that a user had stopped in the target release.
func (a *applier) startIfReplaced(ctx context.Context, op planner.Operation) error {
	if !planner.IsReplaced(op.Had.Spec) || !writers.IsActive(&op.Service.Spec) {
		return nil
	}
	if now, err := a.cluster.ServiceWithReason(ctx, op.ID); err != nil || writers.IsActive(&now.Spec) {
		return err
	}
	return a.editService(ctx, op.ID, func(spec swarm.ServiceSpec) swarm.ServiceSpec {
		spec.Labels = api.SetStopped(spec.Labels, false)
		return spec
	})
}

// restoreSources is the only step of a revert whose services the cluster has already rolled back. Without it, the next
// checkout without env files would get the values that have failed.
func (d *execution) restoreSources(ctx context.Context, revert *execution, release uint64) error {
	if d.stack.Sources == nil {
		return nil
	}
	_, _, err := revert.cluster.RestoreObject(ctx, d.stack.Name, releaseapi.RollbackStep{To: release, Kind: api.KindStackVariables})
	return err
}
