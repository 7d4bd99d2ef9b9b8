package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Inputs returns what the cluster adds to the Compose files of a stack, for compose.Input.Cluster. It returns nil if the
// caller may not read services.
func (d Deployer) Inputs(ctx context.Context, stack string) (*compose.ClusterInputs, error) {
	inputs, err := d.Cluster.StackInputs(ctx, stack)
	switch {
	case errdefs.IsPermissionDenied(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	fetch := func(request api.InputRequest) (api.InputValues, error) {
		return d.Cluster.UseStackInputs(ctx, stack, request)
	}
	services := func() (specs []swarm.ServiceSpec, err error) {
		found, err := d.Cluster.ServicesWithReasons(ctx, observe.StackFilter(stack))
		for _, s := range found {
			specs = append(specs, s.Spec)
		}
		return specs, err
	}
	machine, _ := os.Hostname() // Without a host name, the path still tells most folders apart.
	return &compose.ClusterInputs{StackInputs: inputs, Fetch: fetch, Services: services, Machine: machine}, nil
}

// VariablePlan is what a change of variables would do.
type VariablePlan struct {
	api.VariableResult
	// Plan is nil if no service changes, and for a stack that deploys from git.
	Plan *Plan
}

// PlanVariables returns what ChangeVariables would do. It changes nothing. The plan has no values of variables.
func (d Deployer) PlanVariables(ctx context.Context, stack string, change api.VariableChange) (planned VariablePlan, err error) {
	change.DryRun = true
	if planned.VariableResult, err = d.Cluster.ChangeVariables(ctx, stack, change); err != nil {
		return planned, err
	}
	redeployment, options, err := redeploymentOf(planned.VariableResult, Options{})
	if err != nil || redeployment == nil {
		return planned, err
	}
	if planned.Plan, err = d.Plan(ctx, redeployment, options); err != nil {
		return planned, options.Decrypted.Error(err)
	}
	planned.Plan.Redact(options.Decrypted)
	planned.Plan.refused = options.Decrypted.Error(planned.Plan.refused)
	return planned, nil
}

// VariablesChanged means that the cluster has stored a change of variables.
type VariablesChanged struct{ api.VariableResult }

func (VariablesChanged) String() string { return "" }

// ChangeVariables stores a change of a stack's variables, and deploys the services that it affects. It stores nothing if
// the cluster would refuse that deployment. It first waits for a deployment that is in progress.
// Only Detach, OnlySubmit, Timeout and OnlyNewWarnings of the options apply. If the result has Git, the leader
// deploys a commit, and ChangeVariables does not wait for that.
func (d Deployer) ChangeVariables(ctx context.Context, stack string, change api.VariableChange, options Options) (api.VariableResult, error) {
	planned, err := d.planAfterDeployment(ctx, stack, change, options.Timeout)
	if err == nil && planned.Plan != nil {
		err = planned.Plan.Refused()
	}
	if err == nil {
		err = d.Confirm(ctx, planned.Questions...)
	}
	if err == nil && planned.Plan != nil { // Nothing is stored if the deployment is declined or refused.
		err = d.Confirm(ctx, planned.Plan.Questions...)
		d.answered = d.answered.With(planned.Plan.Questions...)
	}
	if err != nil {
		return api.VariableResult{}, err
	}
	result, err := d.Cluster.ChangeVariables(ctx, stack, change)
	if err != nil {
		return result, err
	}
	d.emit(VariablesChanged{result})
	d.warn(result.Warnings...)
	redeployment, options, err := redeploymentOf(result, options)
	if err != nil || redeployment == nil {
		return result, err
	}
	return result, options.Decrypted.Error(d.Deploy(ctx, redeployment, options))
}

// planAfterDeployment is PlanVariables, but waits while the leader refuses the change because a deployment is in progress.
// A timeout of 0 means no limit.
func (d Deployer) planAfterDeployment(ctx context.Context, stack string, change api.VariableChange, timeout time.Duration) (VariablePlan, error) {
	quiet := Deployer{Cluster: d.Cluster, Explain: d.Explain}
	planned, err := quiet.PlanVariables(ctx, stack, change)
	if !errdefs.IsConflict(err) {
		return planned, err
	}
	if d.isDeploying(ctx, stack) {
		d.emit(waitingNotice(stack))
	}
	deadline := deadlineAfter(timeout)
	for changes := d.Cluster.Changes(); d.isDeploying(ctx, stack) && !hasPassed(deadline); {
		if !changes.WaitUntil(ctx, deadline) {
			return planned, ctx.Err()
		}
	}
	return quiet.PlanVariables(ctx, stack, change)
}

// redeploymentOf returns the stack of a result, or nil, and the options to deploy it with.
func redeploymentOf(result api.VariableResult, given Options) (*compose.Stack, Options, error) {
	// Only an image that the change names is looked up. The other services keep theirs.
	options := Options{ResolveImage: planner.ResolveChanged, IgnoreOrphans: true, Detach: given.Detach, Timeout: given.Timeout, Decrypted: new(redact.Redactor)}
	options.OnlyNewWarnings, options.OnlySubmit = given.OnlyNewWarnings, given.OnlySubmit
	options.onlyVariables = true
	if len(result.Stack) == 0 {
		return nil, options, nil
	}
	stack := new(compose.Stack)
	if err := json.Unmarshal(result.Stack, stack); err != nil {
		return nil, options, fmt.Errorf("read the services that the variables change: %w", err)
	}
	options.Decrypted.Add(result.Masked...)
	options.Decrypted.AddPublic(stack.Name)
	for _, text := range stack.Sources.Texts { // A value such as the name of a database may also be the name of a service.
		options.Decrypted.AddPublic(text.Reveal())
	}
	return stack, options, nil
}
