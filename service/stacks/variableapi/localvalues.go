package variableapi

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file is about the values that a deployment has taken from its own machine, and not from the stack's variables.

// hadLocally returns a function that reports whether a release has taken the same value for a variable from its own
// machine. That is so for a release before "shoal env import".
func hadLocally(v *store.View, sources *api.ComposeSources, files []api.ReleasedFile) func(api.Variable) bool {
	values := compose.LocalValues(sources)
	return func(variable api.Variable) bool {
		if value, ok := values[variable.Name]; ok {
			return value == variable.Value.Reveal()
		}
		return compose.FillsSecretLocally(sources, variable.Name) && slices.ContainsFunc(files, func(released api.ReleasedFile) bool {
			f, ok := v.Secrets.Get(released.ID)
			if !ok {
				return false
			}
			data, _ := f.Join(v.Chunks.Get) // Incomplete data is not equal.
			return string(data) == variable.Value.Reveal()
		})
	}
}

// mayGenerate returns an error if a random value would replace a value that the stack has from .env or the environment.
// A database keeps the password that it was created with.
func mayGenerate(v *store.View, stack string, names []string) error {
	sources := keptSources(v, stack)
	for _, name := range names {
		if _, isStored := api.FindVariable(v.VariablesOf(stack), name); isStored {
			continue
		}
		if compose.LocalValues(sources)[name] != "" || compose.FillsSecretLocally(sources, name) {
			return control.Invalid("variable %s was not generated, because stack %s already has a value for it from an env file or the environment: "+
				`store that value with "shoal env import --stack %[2]s FILE", or replace it with "shoal env set --stack %[2]s %[1]s"`, name, stack)
		}
	}
	return nil
}

// DryRunSources names the variables to which the env files of a deployment give other values than the last deployment did,
// and returns the questions about the variables that have lost their values. emptied is as in compose.LostValues.
func DryRunSources(
	c *control.Control, stack string, next api.ComposeSources, emptied []string,
) (changes []compose.EnvFileChange, lost []api.Question, _ error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return nil, nil, err
	}
	next.Texts, next.Artifacts, next.Warnings = nil, nil, nil
	if err := checkSourcesSize(&next); err != nil {
		return nil, nil, err
	}
	v := c.View()
	last := SourcesOf(v, stack)
	if last == nil || !HasRemains(v, stack) && !releases.IsDown(v, stack) {
		return nil, nil, nil
	}
	byFile := compose.ChangedByEnvFiles(last, &next)
	for _, path := range slices.Sorted(maps.Keys(byFile)) {
		wasRead := slices.ContainsFunc(last.EnvFiles, func(f api.EnvFile) bool { return f.Path == path })
		changes = append(changes, compose.EnvFileChange{Path: path, Variables: byFile[path], IsNew: !wasRead})
	}
	return changes, compose.LostValues(last, &next, emptied), nil
}
