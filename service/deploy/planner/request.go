package planner

import (
	"context"
	"encoding/json"
	"maps"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// DryRun returns what the leader would do for a request that has a stack, or a release to roll back to.
func DryRun(ctx context.Context, cluster Cluster, in Input) (api.DeploymentPlan, error) {
	index, err := cluster.StackIndex(ctx, in.Stack.Name)
	if err != nil {
		return api.DeploymentPlan{}, err
	}
	var plan *Plan
	if in.RollbackTo != 0 {
		plan, err = Rollback(ctx, cluster, in, in.RollbackTo)
	} else {
		plan, err = planStack(ctx, cluster, in, forDryRun)
	}
	switch {
	case err != nil:
		return api.DeploymentPlan{}, err
	case len(plan.Problems)+len(plan.Lookups) > 0:
		return api.DeploymentPlan{Problems: plan.Problems, Lookups: plan.Lookups}, nil
	}
	if err := hideDeployedValues(ctx, cluster, plan); err != nil {
		return api.DeploymentPlan{}, err
	}
	plan.Index = index.Index
	for _, op := range plan.Operations {
		plan.Steps = append(plan.Steps, plan.describeStep(op))
	}
	return plan.DeploymentPlan, nil
}

func (p *Plan) describeStep(op Operation) api.PlannedStep {
	step := api.PlannedStep{Verb: string(op.Verb), StackObject: op.StackObject}
	if op.Secret != nil {
		step.ProjectPath = op.Secret.Labels[api.ProjectPathLabel]
	}
	if op.Service != nil {
		spec, _ := p.IDs.Insert(op.Service.Spec)
		if op.ID != "" {
			spec, _ = compose.Keep(spec, op.Had.Spec)
		}
		step.Spec = &spec
	}
	return step
}

// errMissingLookups is the error of Pin if the stack has changed since the client's dry run.
var errMissingLookups = api.WithCode(errdefs.ErrConflict.WithMessage(
	"the deployment needs the digests of further images: repeat its dry run"), api.ReasonOutOfSequence)

// Pin returns a request with the specs that the plan chooses for its stack. Planning that request again needs neither the
// client's input nor a registry, and gives the same specs, so another leader can continue the deployment.
func Pin(ctx context.Context, cluster Cluster, in Input) (api.DeploymentRequest, error) {
	request := *in.DeploymentRequest
	plan, err := planStack(ctx, cluster, in, forPinning)
	switch {
	case err != nil:
		return request, err
	case plan.Refused() != nil:
		return request, badinput.Errorf("%v", plan.Refused())
	case len(plan.Lookups) > 0:
		return request, errMissingLookups
	}
	request.Warnings = map[string][]string{}
	if request.RegistryAuth != nil {
		request.RegistryAuth = map[string]secret.Value{}
	}
	chosen := map[string]*compose.Service{}
	for _, op := range plan.Operations {
		if op.Service == nil {
			continue
		}
		chosen[op.Service.Key] = op.Service
		if len(op.Warnings) > 0 {
			request.Warnings[op.Name] = op.Warnings
		}
		if !op.Auth.IsZero() {
			request.RegistryAuth[ImageOf(&op.Service.Spec)] = op.Auth
		}
	}
	for i, s := range plan.Stack.Services {
		plan.Stack.Services[i] = *chosen[s.Key]
	}
	request.Stack, err = json.Marshal(plan.Stack)
	return request, err
}

// Remaining returns the steps that a request from Pin still needs.
func Remaining(ctx context.Context, cluster Cluster, in Input) (*Plan, error) {
	return planStack(ctx, cluster, in, forRunning)
}

// planStack compares a stack with the cluster. The stack's images must already be built.
//
// An earlier deployment or the end of a canary can create or remove a service while the plan is made. The dry run then
// refuses a change that is only outdated, so the plan is made again.
func planStack(ctx context.Context, cluster Cluster, in Input, purpose purpose) (*Plan, error) {
	p, err := newPlanner(ctx, cluster, in)
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		p.purpose = purpose
		listed := maps.Clone(p.had) // makePlan deletes the services that it recreates.
		err := p.makePlan(ctx)
		p.result.ImageFacts = p.images
		if err != nil || len(p.result.Refusals) == 0 || try == observe.ChangeTries {
			return p.result, err
		}
		next, err := newPlanner(ctx, cluster, in)
		if err != nil {
			return nil, err
		}
		if maps.EqualFunc(listed, next.had, func(a, b swarm.Service) bool { return a.ID == b.ID }) {
			return p.result, nil
		}
		p = next
	}
}
