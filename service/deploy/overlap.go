package deploy

import (
	"context"
	"fmt"

	"shoal/cluster/api"
)

// Of two overlapping deployments of a stack, the one that began later wins; see api.DeploymentHeader.

// Announce tells the leader that a deployment of a stack begins now, and returns the value for Options.Number. Deploy does
// this itself, so only a caller that builds the images before Deploy needs Announce. The result is 0 if the leader does
// not order deployments.
func (d Deployer) Announce(ctx context.Context, stack string) uint64 {
	return d.announce(ctx, stack, api.ReleasePreparing)
}

func (d Deployer) announce(ctx context.Context, stack string, as api.ReleaseResult) uint64 {
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	// A leader of release 0.3.0 refuses the request. Any other error also affects the next request, which reports it.
	answer, _ := d.Cluster.RecordRelease(ctx, stack, api.Deployment{ID: api.NewID(), Result: as})
	return answer.Number
}

// takeNumber gets the deployment's number unless it has one, and sends the number with all further requests.
func (d *deployment) takeNumber(ctx context.Context, as api.ReleaseResult) {
	if d.Number == 0 {
		d.Number = d.announce(ctx, d.stack.Name, as)
	}
	if d.Number != 0 {
		d.condition.deployment.Store(new(fmt.Sprintf("%s=%d", d.stack.Name, d.Number)))
	}
}

// planAndTakeOver makes a plan, and calls takeOver if the cluster accepts the plan. A deployment that is refused therefore
// stops no earlier deployment. An earlier deployment can write until takeOver has returned, so the plan is made again if
// the stack has changed in the meantime.
func (d *deployment) planAndTakeOver(ctx context.Context, makePlan func() (*Plan, error), takeOver func()) (*Plan, error) {
	before, err := d.indexIfOrdered(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := d.acceptedPlan(ctx, makePlan)
	if err != nil {
		return nil, err
	}
	takeOver()
	after, err := d.indexIfOrdered(ctx)
	if err != nil || after == before {
		return plan, err
	}
	return d.acceptedPlan(ctx, makePlan)
}

// indexIfOrdered returns the stack's index, or 0 if the leader does not order deployments.
func (d *deployment) indexIfOrdered(ctx context.Context) (uint64, error) {
	if d.Number == 0 {
		return 0, nil
	}
	answer, err := d.cluster.StackIndex(ctx, d.stack.Name)
	return answer.Index, err
}
