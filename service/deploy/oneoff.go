package deploy

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// SaveBeforeCommand is SavePoint for a one-off command that runs a new image. After an error, the command must not run.
func (d Deployer) SaveBeforeCommand(ctx context.Context, stack string, specs []swarm.ServiceSpec, policy api.PointPolicy) error {
	if why := d.SavePoint(ctx, stack, specs, policy); why != "" {
		return errors.Join(ctx.Err(), events.RefuseWithoutPoint(why))
	}
	return nil
}

// SavePoint makes a restore point before a migration of a Compose project that no deployment runs. specs are the project's
// services, and policy, if set, replaces their labels. A deployment within an hour adopts the point. If a point is needed
// and cannot be made, SavePoint says why.
func (d Deployer) SavePoint(ctx context.Context, stack string, specs []swarm.ServiceSpec, policy api.PointPolicy) (why string) {
	request := api.PointRequest{
		Policy:         cmp.Or(policy, planner.PointPolicy(specs, true)),
		Purpose:        api.PointForOneOff,
		IsForMigration: true,
		Needs:          planner.PointNeeds(specs),
	}
	if request.Policy == api.PointsNever {
		return ""
	}
	if d.isDeploying(ctx, stack) { // The data may already belong to the next release.
		return "a deployment of stack " + stack + " is in progress"
	}
	result, err := d.Cluster.MakeRestorePoint(ctx, stack, request)
	if err != nil {
		return d.explain(err)
	}
	if result.Point != nil {
		d.emit(events.PointSaved(stack, request, result.Point))
	}
	return result.Skipped
}

// changesServices reports whether a plan changes a service that does not only exist for one-off commands.
func (p *Plan) changesServices() bool {
	return slices.ContainsFunc(p.Steps, func(step api.PlannedStep) bool {
		return step.Spec != nil && planner.Verb(step.Verb).Changes() && !api.IsOnlyForRun(step.Spec.Labels)
	})
}
