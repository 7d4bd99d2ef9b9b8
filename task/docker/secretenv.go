package docker

import (
	"encoding/json"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// secretReader returns the data of one of a task's secrets.
type secretReader = func(*swarm.SecretReference) ([]byte, error)

// secretsInState reads a task's secrets from the node's state, and expands those that are templates.
func secretsInState(s *api.NodeState, a *api.Assignment) secretReader {
	return func(r *swarm.SecretReference) ([]byte, error) {
		values := api.PlaceholdersOf(&a.Revision.Spec, a.Task, s.Node)
		spec, err := values.Fill(a.Revision.Spec.TaskTemplate.ContainerSpec)
		if err != nil {
			return nil, err
		}
		source := fileSource{state: s, spec: spec, values: values}
		return source.expanded(api.KindSecret, r.SecretID, r.SecretName)
	}
}

// withSecretValues returns a copy of env in which the given variables have the values of their secrets.
func withSecretValues(env []string, variables []api.SecretVariable, read secretReader) ([]string, error) {
	values, err := api.SecretValues(variables, read)
	if err != nil {
		return nil, refuse("%v", err)
	}
	env = slices.Clone(env)
	for i, v := range variables {
		env[v.Index] = v.Name + "=" + values[i]
	}
	return env, nil
}

// setSecretVariables resolves the references to secrets in a container's environment, and lists them in the label by
// which the API hides their values. written is the beginning of that environment before placeholders were expanded:
// the result of a placeholder is never a reference, and the value of a secret is never a template.
func setSecretVariables(config *container.Config, written []string, s *api.NodeState, a *api.Assignment) (err error) {
	variables, _ := api.FindSecretVariables(a.Revision.Spec.TaskTemplate.ContainerSpec, written)
	if len(variables) == 0 && !api.UsesSecretVariables(&a.Revision.Spec) {
		return nil
	}
	if config.Env, err = withSecretValues(config.Env, variables, secretsInState(s, a)); err != nil {
		return err
	}
	references := map[string]string{}
	for _, v := range variables {
		references[v.Name] = api.SecretScheme + v.Reference
	}
	label, err := json.Marshal(references)
	config.Labels[api.SecretVariablesLabel] = string(label)
	return err
}
