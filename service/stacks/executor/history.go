package executor

import (
	"cmp"
	"context"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// This file has the steps that read and write the releases and restore points of the stack.

// Releases returns the history of a stack.
func (k *Cluster) Releases(ctx context.Context, stack string) ([]api.Release, error) {
	return read(ctx, k, access.Services, stack, func(c *control.Control) ([]api.Release, error) { return releaseapi.History(c, stack) })
}

// RecordSources stores what a deployment has read. selected names the services of a part of a project.
func (k *Cluster) RecordSources(ctx context.Context, stack string, sources *api.ComposeSources, selected []string) error {
	_, err := call(ctx, k, Step{access.Update, access.Services, stack, sources}, func(ctx context.Context, c *control.Control) (any, error) {
		sources, err := specs.DeepCopy(sources)
		if err = cmp.Or(err, c.May(access.Update, access.Services, "", stack)); err != nil {
			return nil, err
		}
		return nil, variableapi.RecordSources(ctx, c, stack, sources, selected)
	})
	return err
}

// SetOrigin records the folder that a stack is deployed from.
func (k *Cluster) SetOrigin(ctx context.Context, stack string, origin api.Origin) error {
	_, err := call(ctx, k, Step{access.Update, access.Services, stack, origin}, func(ctx context.Context, c *control.Control) (any, error) {
		return nil, releaseapi.SetOrigin(ctx, c, stack, origin)
	})
	return err
}

// RollbackTarget says how a stack differs from one of its releases.
func (k *Cluster) RollbackTarget(ctx context.Context, stack string, release uint64) (api.Rollback, error) {
	return call(ctx, k, Step{access.Read, access.Services, stack, release}, func(ctx context.Context, c *control.Control) (api.Rollback, error) {
		return releaseapi.PlanRollback(ctx, c, stack, release)
	})
}

// RestoreObject returns an object to its state in a release, and the ID of the rollout that this has started, or "".
func (k *Cluster) RestoreObject(ctx context.Context, stack string, step releaseapi.RollbackStep) (done releaseapi.Restored, rollout string, err error) {
	run := func(ctx context.Context, c *control.Control, step releaseapi.RollbackStep) (releaseapi.Restored, error) {
		return releaseapi.RollBack(control.OnRollout(ctx, func(id string) { rollout = id }), c, stack, step)
	}
	done, err = write(ctx, k, access.Update, access.Services, step.Name, step, run)
	return done, rollout, err
}

// RestorePoints returns the restore points of a stack.
func (k *Cluster) RestorePoints(ctx context.Context, stack string) ([]api.PointStatus, error) {
	return read(ctx, k, access.Services, stack, func(c *control.Control) ([]api.PointStatus, error) { return pointapi.List(ctx, c, stack) })
}

// MakeRestorePoint saves the data of a stack.
func (k *Cluster) MakeRestorePoint(ctx context.Context, stack string, request api.PointRequest) (api.PointResult, error) {
	return call(ctx, k, Step{access.Update, access.Services, stack, request}, func(ctx context.Context, c *control.Control) (api.PointResult, error) {
		return pointapi.Make(ctx, c, stack, request)
	})
}
