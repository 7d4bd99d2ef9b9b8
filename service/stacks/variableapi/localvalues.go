package variableapi

import (
	"maps"
	"slices"
	"strings"

	"shoal/cluster/api"
	"shoal/cluster/lib/secret"
	"shoal/cluster/store"
	"shoal/service/compose"
	"shoal/service/control"
)

// This file is about the values that a deployment has taken from its own machine, and not from the stack's variables.

// localValues returns the values of a deployment's env files and environment. It has none that only secrets have used.
func localValues(sources *api.ComposeSources) map[string]string {
	var text strings.Builder
	for _, f := range sources.EnvFiles {
		if f.Interpolates || f.Path == ".env" {
			text.WriteString(f.Text.Reveal() + "\n")
		}
	}
	values := map[string]string{}
	if parsed, _, err := compose.ParseEnvFile(".env", []byte(text.String()), nil); err == nil { // A raw env_file has another syntax.
		maps.Copy(values, parsed)
	}
	maps.Copy(values, secret.MapValues(sources.Env, secret.Value.Reveal))
	return values
}

// hadLocally returns a function that reports whether a release has taken the same value for a variable from its own
// machine. That is so for a release before "shoal env import".
func hadLocally(v *store.View, sources *api.ComposeSources, files []api.ReleasedFile) func(api.Variable) bool {
	values := localValues(sources)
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
		if _, isStored := api.FindVariable(Of(v, stack), name); isStored {
			continue
		}
		if localValues(sources)[name] != "" || compose.FillsSecretLocally(sources, name) {
			return control.Invalid("variable %s was not generated, because stack %s already has a value for it from an env file or the environment: "+
				`store that value with "shoal env import", or replace it with "shoal env set %[1]s"`, name, stack)
		}
	}
	return nil
}
