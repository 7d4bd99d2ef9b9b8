package deploy

import (
	"context"
	"maps"

	"github.com/docker/docker/api/types/swarm"
)

// plan compares a stack with the cluster and returns the deployment steps. Both Plan and Deploy use this one
// function. The stack's images must already be built.
//
// An earlier deployment or the end of a canary can create or remove a service while the plan is made. The dry run then
// refuses a change that is only outdated, so the plan is made again.
func (d *deployment) plan(ctx context.Context, inputs planInputs) (*Plan, error) {
	p, err := d.newPlanner(ctx)
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		p.planInputs = inputs
		listed := maps.Clone(p.had) // makePlan deletes the services that it recreates.
		plan, err := p.makePlan(ctx)
		if err != nil || plan.Refused() == nil || try == changeTries {
			return plan, err
		}
		next, err := d.newPlanner(ctx)
		if err != nil {
			return nil, err
		}
		if maps.EqualFunc(listed, next.had, func(a, b swarm.Service) bool { return a.ID == b.ID }) {
			return plan, nil
		}
		p = next
	}
}
