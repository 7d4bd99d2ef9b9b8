package variableapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// renderTimeout limits the sandbox, because a client waits for it.
const renderTimeout = time.Minute

// planRedeployment adds to a result what gives the services of a stack new variables. If no service has to change for
// that, it returns the sources that the stack has from now on.
func planRedeployment(
	ctx context.Context, c *control.Control, stack string, next []api.Variable, isDryRun bool, result *api.VariableResult,
) (deployed *api.ComposeSources, err error) {
	v := c.View()
	// A redeployment starts from the running specs and supersedes the deployment, whose remaining steps would be lost.
	if deployments.InProgress(v, stack) != nil {
		return nil, errdefs.ErrConflict.WithMessage("a deployment of stack " + stack + " is in progress: " +
			`wait for it, stop it with "shoal stack cancel ` + stack + `", or add --no-deploy`)
	}
	sources := SourcesOf(v, stack)
	if !hasServices(v, stack) {
		return nil, nil
	}
	if sources == nil {
		result.Warnings = append(result.Warnings, "the cluster does not have the Compose files of stack "+stack+
			", because an older version of shoal or another tool has deployed it: the change takes effect in the next deployment with shoal")
		return nil, nil
	}
	job := api.RenderJob{Stack: stack, Sources: *sources, Earlier: earlierVariables(v, stack, sources), Variables: next}
	// A partial deployment may have given some services the pending value that this change replaces.
	stored := v.VariablesOf(stack)
	if slices.ContainsFunc(stored, func(variable api.Variable) bool {
		return slices.Contains(result.Changed, variable.Name) && sources.Needs(variable.Name) && !hasValue(sources.Variables, variable)
	}) {
		job.Earlier = append(job.Earlier, stored)
	}
	var differing []string
	for _, variables := range job.Earlier {
		names := slices.DeleteFunc(api.ChangedVariables(variables, next), func(name string) bool { return !sources.Needs(name) })
		differing = append(differing, names...)
		result.Masked = append(result.Masked, valuesInSpecs(sources, variables, names)...)
	}
	result.Warnings = append(result.Warnings, unusedWarnings(stack, sources, result.Changed, next)...)
	if len(differing) == 0 {
		if last := releases.Last(v, stack); len(result.Changed) == 0 && last != nil && last.Outside {
			result.Warnings = append(result.Warnings, "stack "+stack+" was last changed by hand or by Docker, "+
				"which do not read its variables: if a service has lost a value, deploy the project from its folder")
		}
		return nil, nil
	}
	if v.Stack(stack).IsPreview() {
		return nil, control.Invalid("stack %s is a preview environment, which only its Compose files can change: "+
			"store the change with --no-deploy, and then deploy the preview again", stack)
	}
	job.Services = runningSpecs(v, stack)
	redeployment, err := render(ctx, c, job)
	if err != nil {
		return nil, err
	}
	if len(redeployment.Missing) > 0 {
		result.Warnings = append(result.Warnings, "these services of the Compose files are still missing: "+
			strings.Join(redeployment.Missing, ", ")+`; to create them, deploy the project from its folder, as with "shoal up"`)
	}
	if len(redeployment.Services) == 0 && len(redeployment.Secrets) == 0 && len(redeployment.Configs) == 0 {
		return redeployment.Sources, nil
	}
	result.Masked = append(result.Masked, valuesInSpecs(sources, next, differing)...)
	result.Questions = questionsAboutAuthors(redeployment, sources, next, c.AuthorIn(stack))
	if isDryRun {
		withoutNewReferences(redeployment, result.Changed)
	}
	result.Stack, err = json.Marshal(redeployment)
	return nil, err
}

func unusedWarnings(stack string, sources *api.ComposeSources, changed []string, next []api.Variable) []string {
	unused := slices.DeleteFunc(slices.Clone(changed), func(name string) bool {
		_, isSet := api.FindVariable(next, name)
		return !isSet || sources.Needs(name)
	})
	if len(unused) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the Compose files of stack %s do not use %s: a service gets a variable only if its file refers to it, as in ${%s}",
		stack, strings.Join(unused, ", "), unused[0])}
}

// earlierVariables returns the sets of variables that a stack's services may have. After a failed deployment, some services
// may still have those of the last release that worked.
func earlierVariables(v *store.View, stack string, sources *api.ComposeSources) [][]api.Variable {
	sets := [][]api.Variable{sources.Variables}
	for _, r := range slices.Backward(releases.Of(v, stack)) {
		// A release that is open has no state, and one that cannot be read has nothing to add.
		if state, err := releases.StateWith(v, r, ""); err == nil && state.Sources != nil {
			isSame := func(set []api.Variable) bool { return len(api.ChangedVariables(set, state.Sources.Variables)) == 0 }
			if !slices.ContainsFunc(sets, isSame) {
				sets = append(sets, state.Sources.Variables)
			}
		}
		if r.Worked() {
			break
		}
	}
	return sets
}

// runningSpecs returns the specs of a stack's services with the names of their networks, as a compose.Stack has them.
func runningSpecs(v *store.View, stack string) (list []swarm.ServiceSpec) {
	for s := range v.Services.By(store.ByStack, stack) {
		spec := specs.Copy(s.Spec)
		spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
		for i, attachment := range spec.TaskTemplate.Networks {
			if n, ok := v.Networks.Get(attachment.Target); ok {
				spec.TaskTemplate.Networks[i].Target = n.Spec.Name
			}
		}
		list = append(list, spec)
	}
	return list
}

func render(ctx context.Context, c *control.Control, job api.RenderJob) (*compose.Stack, error) {
	if c.Sandbox == nil {
		return nil, errdefs.ErrFailedPrecondition.WithMessage("the leader cannot convert Compose files: add --no-deploy")
	}
	ctx, cancel := context.WithTimeout(ctx, renderTimeout)
	defer cancel()
	result, err := c.Sandbox(ctx, job)
	if err != nil {
		return nil, err
	}
	if result.Problem != "" {
		return nil, control.Invalid("the variables of stack %s were not changed: %s", job.Stack, result.Problem)
	}
	stack := new(compose.Stack)
	return stack, json.Unmarshal(result.Stack, stack)
}

// questionsAboutAuthors returns the questions about inputs that the caller would deploy with more privileges than their
// authors have. A redeployment changes no mounts and networks, so this matters only for services with privileges.
func questionsAboutAuthors(stack *compose.Stack, sources *api.ComposeSources, next []api.Variable, caller api.Author) (all []api.Question) {
	isPrivileged := func(s compose.Service) bool { return len(api.PrivilegesOf(&s.Spec)) > 0 }
	if slices.ContainsFunc(stack.Services, isPrivileged) {
		all = questionAboutFile("Compose file", sources.Author, caller)
	}
	// The deployment confirms each input that it uses, so the caller must see these questions in any case.
	for _, v := range next {
		if sources.Needs(v.Name) && !slices.Contains(sources.SecretOnly, v.Name) {
			all = append(all, questionAboutVariable(stack.Name, v, caller)...)
		}
	}
	for _, f := range sources.EnvFiles {
		all = append(all, questionAboutFile(f.Path, f.Author, caller)...)
	}
	return all
}

// withoutNewReferences replaces the references to values that a dry run has not stored.
func withoutNewReferences(stack *compose.Stack, changed []string) {
	for i, o := range stack.Secrets {
		if name, ok := api.ReferencedVariable(o.Data); ok && slices.Contains(changed, name) {
			stack.Secrets[i].Data = []byte(generate().Reveal())
		}
	}
}
