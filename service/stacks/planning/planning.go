// Package planning gives the planner a snapshot of the cluster, as the caller may see it, and answers its questions.
package planning

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// Plan compares a request with the present state of the cluster.
//
// An earlier deployment or the end of a canary can create or remove a service after the snapshot. The dry run then refuses
// a change that is only outdated, so the plan is made again.
func Plan(ctx context.Context, c *control.Control, in planner.Input, purpose planner.Purpose) (*planner.Plan, error) {
	if in.RollbackTo != 0 && in.Release == nil {
		target, err := releaseapi.PlanRollback(ctx, c, in.Stack.Name, in.RollbackTo)
		if err != nil {
			return nil, err
		}
		in.Release = new(masked(c, target))
	}
	if in.Release != nil {
		c = c.ForRollback()
	}
	for try := 1; ; try++ {
		listed := serviceIDs(c.View(), in.Stack.Name)
		state, err := snapshot(ctx, c, in, purpose)
		if err != nil {
			return nil, err
		}
		plan, err := planner.Make(ctx, in, state, checks{ctx, c}, purpose)
		if err != nil || len(plan.Refusals) == 0 || try == observe.ChangeTries || slices.Equal(listed, serviceIDs(c.View(), in.Stack.Name)) {
			return plan, err
		}
	}
}

func serviceIDs(v *store.View, stack string) (ids []string) {
	for s := range v.Services.By(store.ByStack, stack) {
		ids = append(ids, s.ID)
	}
	slices.Sort(ids)
	return ids
}

// DryRun returns what the leader would do for a request that has a stack, or a release to roll back to.
func DryRun(ctx context.Context, c *control.Control, in planner.Input) (api.DeploymentPlan, error) {
	index := control.StackIndex(c.View(), in.Stack.Name)
	plan, err := Plan(ctx, c, in, planner.ForDryRun)
	if err != nil {
		return api.DeploymentPlan{}, err
	}
	plan.Index = index
	if slices.ContainsFunc(plan.Changes, func(change api.PlannedChange) bool { return len(change.Differences) > 0 }) {
		switch private, err := variableapi.DeployedValues(c, in.Stack.Name); {
		case errdefs.IsPermissionDenied(err):
			planner.EditDifferences(plan.Changes, planner.HideOldVariable)
		case err != nil:
			return api.DeploymentPlan{}, fmt.Errorf("cannot tell which values the dry run must hide: %w", err)
		default:
			plan.HideValues(private)
		}
	}
	return plan.Describe(), nil
}
