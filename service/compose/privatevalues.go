package compose

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// PrivateValuesIn returns the values that services have got from outside their Compose files: from env files, from the
// stack's variables, and from credentials in the environment of the command. A part of an image's name is not private.
func PrivateValuesIn(services []swarm.ServiceSpec, sources *api.ComposeSources) []secret.Value {
	var fields, images strings.Builder
	for _, spec := range services {
		for _, field := range leavesOf(spec) {
			fields.WriteString(field.text + "\x00")
		}
		images.WriteString(spec.Labels[LabelImage] + "\x00")
	}
	var found []string
	add := func(name, value string) {
		isPublic := strings.Contains(images.String(), value) && !looksSecret(name, value)
		if value != "" && !isPublic && strings.Contains(fields.String(), value) {
			found = append(found, value)
		}
	}
	for _, f := range sources.EnvFiles {
		for _, line := range statementsOf([]byte(f.Text.Reveal())) {
			add(line.name, line.value)
		}
	}
	for _, v := range sources.Variables {
		if v.FromGitFlag && !looksSecret(v.Name, v.Value.Reveal()) {
			continue // The value of a flag is no more private than one from the environment.
		}
		if !slices.Contains(sources.SecretOnly, v.Name) { // A caller could otherwise test guesses by putting them into a spec.
			add(v.Name, v.Value.Reveal())
		}
	}
	for name, value := range sources.Env {
		if looksSecret(name, value.Reveal()) {
			add(name, value.Reveal())
		}
	}
	slices.Sort(found)
	values := []secret.Value{}
	for _, value := range slices.Compact(found) {
		values = append(values, secret.New(value))
	}
	return values
}
