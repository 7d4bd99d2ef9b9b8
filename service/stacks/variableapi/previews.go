package variableapi

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// This file is about the variables that preview environments get.

// changeForPreviews changes the variables for all previews of a stack. The previews of branches are deployed again. The
// others get the change with their next deployment.
func changeForPreviews(ctx context.Context, c *control.Control, of string, change api.VariableChange) (result api.VariableResult, err error) {
	if err := mayChange(c, of, change); err != nil {
		return result, err
	}
	if g, ok := c.View().GitStacks.One(store.ByName, of); ok && len(g.PreviewAllow) > 0 {
		if err := mayChangeGitStack(c, g); err != nil {
			return result, err
		}
	}
	owner := of + api.AllPreviews
	err = c.Update(ctx, func(tx *store.Tx) error {
		was := tx.VariablesOf(owner)
		next, err := changed(was, change, c.AuthorIn(of), c.Now().UTC())
		if err != nil {
			return err
		}
		result.Changed = api.ChangedVariables(was, next)
		if change.DryRun {
			return checkSize(owner, next)
		}
		if err := put(tx, owner, next); err != nil || change.NoDeploy || len(result.Changed) == 0 {
			return err
		}
		for _, g := range slices.Collect(tx.GitStacks.All()) {
			if g.PreviewOf != of {
				continue
			}
			if _, err := deployCommitAgain(tx, g.Stack, true); err != nil {
				return err
			}
		}
		return nil
	})
	return result, err
}

// stateInPreviews says whether any preview of a stack has the value of a variable.
func stateInPreviews(v *store.View, of string, variable api.Variable) api.VariableState {
	for p := range v.StackPreviews.All() {
		if sources := SourcesOf(v, p.Stack); p.Of == of && sources != nil && hasValue(sources.Variables, variable) {
			return api.VariableDeployed
		}
	}
	return api.VariablePending
}

// ForPreview returns the values for the variables that the caller of a preview's deployment does not set. It stores
// nothing: the deployment records the values that it has used in the preview's sources.
func ForPreview(ctx context.Context, c *control.Control, request api.StackPreviewRequest) (endpoint.PreviewValues, error) {
	v, stack := c.View(), api.PreviewStack(request.Of, request.Name)
	if !api.ValidPreviewName(request.Name) {
		return endpoint.PreviewValues{}, control.Invalid("preview %.80q: %s", request.Name, api.PreviewNameRule)
	}
	if err := c.MayPreview(v, request.Of, stack); err != nil {
		return endpoint.PreviewValues{}, err
	}
	inputs := previewInputs{
		original: v.VariablesOf(request.Of), shared: v.VariablesOf(request.Of + api.AllPreviews), own: v.VariablesOf(stack),
		last: &api.ComposeSources{}, copiesData: request.WithData,
	}
	preview, exists := v.StackPreviews.One(store.ByName, stack)
	exists = exists && !preview.Ending
	inputs.hasData = exists && preview.HasData
	if inputs.copiesData || inputs.hasData {
		if err := c.MayReadData(request.Of); err != nil {
			return endpoint.PreviewValues{}, err
		}
	}
	if last := SourcesOf(v, stack); exists && last != nil {
		inputs.last, inputs.hasRemains = last, HasRemains(v, stack)
	}
	values := inputs.values(c.AuthorIn(stack))
	if c.Caller().Means == access.Branch {
		values.Questions = nil // No person could answer, so changeForPreviews checks the authors.
	}
	if len(values.Variables) == 0 {
		return values, nil
	}
	return values, c.AuditValues(ctx, "use", stack, api.ChangedVariables(nil, values.Variables))
}

// previewInputs is what the variables of a preview depend on.
type previewInputs struct {
	// original has the variables of the original stack, shared those for all its previews, and own those of this preview.
	original, shared, own []api.Variable
	// last is what the preview's last deployment has read. hasRemains is the result of HasRemains for the preview.
	last       *api.ComposeSources
	hasRemains bool
	// copiesData is set if this deployment copies the original stack's data, and hasData if an earlier one has.
	copiesData, hasData bool
}

func (in previewInputs) values(caller api.Author) endpoint.PreviewValues {
	out := endpoint.PreviewValues{Questions: map[string][]api.Question{}}
	provide := func(v api.Variable) {
		out.Variables = with(out.Variables, api.Variable{Name: v.Name, Value: v.Value})
		out.Questions[v.Name] = questionAbout("variable "+v.Name, "Check the value, and set it again", v.Author, caller)
	}
	for _, v := range in.shared {
		provide(v)
	}
	for _, v := range in.original {
		_, isOwn := api.FindVariable(in.own, v.Name)
		_, isShared := api.FindVariable(in.shared, v.Name)
		earlier, hadValue := api.FindVariable(in.last.Variables, v.Name)
		switch {
		case isOwn:
		case v.Generated && in.copiesData:
			provide(v)
		case v.Generated && in.hasData && hadValue:
			provide(earlier)
		case isShared:
		case !v.Generated:
			out.Withheld = append(out.Withheld, v.Name)
		case hadValue:
			provide(earlier)
		case in.hasRemains && slices.Contains(slices.Concat(in.last.Uses, in.last.SecretOnly), v.Name):
			// The preview's database keeps the password that a caller or a default has given it.
			out.Withheld = append(out.Withheld, v.Name)
		default:
			provide(api.Variable{Name: v.Name, Value: generate(), Author: caller})
		}
	}
	return out
}
