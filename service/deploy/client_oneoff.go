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

// SaveBeforeCommand makes a restore point before a one-off command runs a new image, which counts as a migration of a
// Compose project. specs are the project's services, and policy, if set, replaces their labels. A deployment within an
// hour adopts the point. After an error, the command must not run.
func (d Deployer) SaveBeforeCommand(ctx context.Context, stack string, specs []swarm.ServiceSpec, policy api.PointPolicy) error {
	request := api.PointRequest{
		Policy:         cmp.Or(policy, planner.PointPolicy(specs, true)),
		Purpose:        api.PointForOneOff,
		IsForMigration: true,
		Needs:          planner.PointNeeds(specs),
	}
	if request.Policy == api.PointsNever {
		return nil
	}
	if d.isDeploying(ctx, stack) { // The data may already belong to the next release.
		return events.RefuseWithoutPoint("a deployment of stack " + stack + " is in progress")
	}
	switch result, err := d.Cluster.MakeRestorePoint(ctx, stack, request); {
	case err != nil:
		return errors.Join(ctx.Err(), events.RefuseWithoutPoint(d.explain(err)))
	case result.Skipped != "":
		return events.RefuseWithoutPoint(result.Skipped)
	case result.Point != nil:
		d.emit(events.PointSaved(stack, request, result.Point))
	}
	return nil
}

// changesServices reports whether a plan changes a service that does not only exist for one-off commands.
func (p *Plan) changesServices() bool {
	return slices.ContainsFunc(p.Steps, func(step api.PlannedStep) bool {
		return step.Spec != nil && planner.Verb(step.Verb).Changes() && !api.IsOnlyForRun(step.Spec.Labels)
	})
}
