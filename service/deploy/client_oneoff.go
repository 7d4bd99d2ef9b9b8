package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SaveBeforeCommand makes a restore point before a one-off command runs a new image, which may migrate the data of a Compose
// project. specs are the project's services. A deployment within an hour adopts the point. A failure is only a warning.
func (d Deployer) SaveBeforeCommand(ctx context.Context, stack string, specs []swarm.ServiceSpec) {
	policy := pointPolicy(specs, true)
	if policy == api.PointsNever {
		return
	}
	if d.isDeploying(ctx, stack) { // The data may already belong to the next release.
		d.warn("no restore point was made for the command, because a deployment of stack " + stack + " is in progress")
		return
	}
	switch result, err := d.Cluster.MakeRestorePoint(ctx, stack, api.PointRequest{Policy: policy, Purpose: api.PointForOneOff}); {
	case err != nil:
		d.warnOfSkippedPoint(d.explain(err))
	case result.Skipped != "":
		d.warnOfSkippedPoint(result.Skipped)
	case result.Point != nil:
		d.emit(commandPointNotice(stack, result.Point))
	}
}

// commandPointNotice names the release, because a rollback without --to would also undo the last deployment.
func commandPointNotice(stack string, p *api.PointStatus) Notice {
	return Notice{Text: fmt.Sprintf("%s; to return to it, run 'shoal stack rollback --to %d --with-data --from-point %s %s'",
		pointNotice(p).Text, p.Release, p.ID, stack)}
}

// changesServices reports whether a plan changes a service that does not only exist for one-off commands.
func (p *Plan) changesServices() bool {
	return slices.ContainsFunc(p.operations, func(op Operation) bool {
		return op.service != nil && op.Verb != VerbKeep && op.Verb != VerbResend && !api.IsOnlyForRun(op.service.Spec.Labels)
	})
}
