package planner

import (
	"encoding/json"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Describe returns a plan as the result of a dry run.
func (p *Plan) Describe() api.DeploymentPlan {
	if len(p.Problems)+len(p.Lookups) > 0 {
		return api.DeploymentPlan{Problems: p.Problems, Lookups: p.Lookups}
	}
	described := p.DeploymentPlan
	for _, op := range p.Operations {
		described.Steps = append(described.Steps, p.describeStep(op))
	}
	return described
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

// Pin returns a request with the specs that its plan has chosen for its stack. Planning that request again needs neither the
// client's input nor a registry, and gives the same specs, so another leader can continue the deployment.
func Pin(request api.DeploymentRequest, plan *Plan) (_ api.DeploymentRequest, err error) {
	switch {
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
