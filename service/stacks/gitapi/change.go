package gitapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// Update is like Follow, but can keep stored variables.
func Update(ctx context.Context, c *control.Control, stack string, change api.GitChange) (api.GitStatus, error) {
	spec, err := changedSpec(c, stack, change)
	if err != nil {
		return api.GitStatus{}, err
	}
	return Follow(ctx, c, spec)
}

// changedSpec returns the settings of a change, with the stored values of the variables that it keeps.
func changedSpec(c *control.Control, stack string, change api.GitChange) (api.GitSpec, error) {
	spec := change.GitSpec
	if spec.Stack = cmp.Or(spec.Stack, stack); spec.Stack != stack {
		return spec, control.Invalid("the settings are for stack %q, but the path names stack %q", spec.Stack, stack)
	}
	if err := c.May(access.Update, access.Services, "", stack); err != nil || len(change.Keep) == 0 {
		return spec, err
	}
	old, err := find(c.Visible(), stack)
	if err != nil {
		return spec, err
	}
	const advice = "enter these variables again, or remove them"
	if old.URL != spec.URL {
		return spec, control.Invalid("cannot keep %s for another repository: %s", strings.Join(change.Keep, ", "), advice)
	}
	if !mayKeepVariables(c, old.Requester) {
		return spec, control.Invalid("cannot keep %s, which another user has set: %s", strings.Join(change.Keep, ", "), advice)
	}
	old = api.Clone(old)
	old.Env, old.Set = variableapi.GitFlags(c.View(), stack, old.Env), variableapi.GitFlags(c.View(), stack, old.Set)
	stored, given := names(slices.Concat(old.Env, old.Set)), names(slices.Concat(spec.Env, spec.Set))
	for _, name := range change.Keep {
		if !slices.Contains(stored, name) {
			return spec, control.Invalid("cannot keep %s: stack %s has no such variable", name, stack)
		}
		if slices.Contains(given, name) {
			return spec, control.Invalid("cannot keep %s: the request also has a new value for it", name)
		}
	}
	spec.Env = append(variablesNamed(old.Env, change.Keep), spec.Env...)
	spec.Set = append(variablesNamed(old.Set, change.Keep), spec.Set...)
	return spec, nil
}

// mayKeepVariables reports whether the caller has set the variables, or both users have the admin role. Otherwise, the
// caller could read another user's values through a stack file, or would deploy unseen values with greater rights.
func mayKeepVariables(c *control.Control, author *api.Requester) bool {
	if sameLogin(author, c.Requester()) {
		return true
	}
	by, err := c.For(author)
	return err == nil && by.MayEverything() == nil && c.MayEverything() == nil
}

func variablesNamed(variables, wanted []string) (found []string) {
	for i, name := range names(variables) {
		if slices.Contains(wanted, name) {
			found = append(found, variables[i])
		}
	}
	return found
}
