package variableapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// mayChangeGitStack returns an error if commits would be deployed with the caller's values, but with greater privileges.
// No person is there to confirm them.
func mayChangeGitStack(c *control.Control, g *api.GitStack) error {
	requester, err := c.For(g.Requester)
	if err != nil || c.AuthorIn(g.Stack).Covers(requester.AuthorIn(g.Stack)) {
		return nil //nolint:nilerr // Nothing is deployed for a requester who has lost access.
	}
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("stack %s deploys from git with the privileges of %s, so its variables need "+
		`these privileges, too: ask that user, or repeat the --git command with your own token`, g.Stack, requester.CallerName()))
}

// deployCommitAgain makes the leader deploy the current commit of a stack, unless it runs with the stack's variables. It
// returns what a client needs to wait for that deployment.
func deployCommitAgain(tx *store.Tx, stack string, hasChanged bool) (*api.GitStack, error) {
	g, ok := tx.GitStacks.One(store.ByName, stack)
	isPending := func(v api.VariableStatus) bool { return v.State == api.VariablePending }
	if !ok || !hasChanged && !slices.ContainsFunc(statuses(&tx.View, stack), isPending) {
		return nil, nil
	}
	g = api.Clone(g)
	g.Given++
	g.AddRequest(true)
	return &api.GitStack{GitSpec: api.GitSpec{Stack: stack}, Given: g.Given, Asked: g.Asked}, tx.Put(g)
}

// MoveGitFlags stores the values of --env and --set of "stack deploy --git" as variables of the stack, in place of those of
// the last such command. Only their names stay in the spec. The spec keeps the values of variables that
// configure Compose itself.
func MoveGitFlags(c *control.Control, tx *store.Tx, spec *api.GitSpec) error {
	stored := tx.VariablesOf(spec.Stack)
	next := api.WithoutGitFlags(stored)
	for _, flags := range []*[]string{&spec.Env, &spec.Set} {
		*flags = slices.Clone(*flags)
		for i, flag := range *flags {
			name, value, hasValue := strings.Cut(flag, "=")
			if !hasValue || api.CheckVariableName(name) != nil {
				continue
			}
			v := api.Variable{Name: name, Value: secret.New(value), SetAt: c.Now().UTC(), Author: c.AuthorIn(spec.Stack), FromGitFlag: true}
			if had, ok := api.FindVariable(stored, name); ok && had.Value == v.Value {
				v.SetAt, v.FromGitFlag = had.SetAt, had.FromGitFlag
			}
			next = with(next, v)
			(*flags)[i] = name
		}
	}
	if len(stored) == 0 && len(next) == 0 {
		return nil
	}
	return put(tx, spec.Stack, next)
}

// GitFlags returns the values of --env or --set as NAME=VALUE, whether MoveGitFlags has moved them or not. It leaves out
// a variable that "shoal env" has set or removed since.
func GitFlags(v *store.View, stack string, flags []string) (withValues []string) {
	for _, flag := range flags {
		if stored, ok := api.FindVariable(v.VariablesOf(stack), flag); ok && stored.FromGitFlag {
			flag += "=" + stored.Value.Reveal()
		}
		if strings.Contains(flag, "=") {
			withValues = append(withValues, flag)
		}
	}
	return withValues
}

// ReplacedByGitFlags names the variables of a stack that MoveGitFlags would replace or remove.
func ReplacedByGitFlags(v *store.View, spec *api.GitSpec) (names []string) {
	for _, variable := range v.VariablesOf(spec.Stack) {
		setsIt := func(flag string) bool { return strings.HasPrefix(flag, variable.Name+"=") }
		if variable.FromGitFlag || slices.ContainsFunc(slices.Concat(spec.Env, spec.Set), setsIt) {
			names = append(names, variable.Name)
		}
	}
	return names
}

// RemoveGitFlags removes the variables that MoveGitFlags has stored for a stack, unless it still deploys from git.
func RemoveGitFlags(tx *store.Tx, stack string) error {
	stored := tx.VariablesOf(stack)
	next := api.WithoutGitFlags(stored)
	if deploysFromGit(&tx.View, stack) || len(next) == len(stored) {
		return nil
	}
	return put(tx, stack, next)
}

func deploysFromGit(v *store.View, stack string) bool {
	_, ok := v.GitStacks.One(store.ByName, stack)
	return ok
}

// withoutFormerGitFlags drops the variables of git flags that a deployment has not used, once the stack no longer deploys
// from git. Until then, a change of another variable needs them to keep the services' values.
func withoutFormerGitFlags(v *store.View, stack string, variables, used []api.Variable) []api.Variable {
	if deploysFromGit(v, stack) {
		return variables
	}
	return slices.DeleteFunc(slices.Clone(variables), func(variable api.Variable) bool {
		return variable.FromGitFlag && !hasValue(used, variable)
	})
}
