package compose

import (
	"cmp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// nameSecretsByTarget rewrites references in env that the cluster would not understand. It knows the name and target of
// a secret, but not its key in the Compose file, and a preview environment changes a name that the file sets.
func (c converter) nameSecretsByTarget(env []string, s types.ServiceConfig, box *swarm.ContainerSpec) {
	listed, unlisted := api.FindSecretVariables(box, env)
	for _, v := range slices.Concat(listed, unlisted) {
		i := slices.IndexFunc(s.Secrets, func(use types.ServiceSecretConfig) bool { return use.Source == v.Reference })
		switch {
		case i < 0 && v.Secret != nil:
			env[v.Index] = v.Name + "=" + api.SecretScheme + v.Secret.File.Name
		case i >= 0 && !c.resolvesByKey(v):
			env[v.Index] = v.Name + "=" + api.SecretScheme + cmp.Or(s.Secrets[i].Target, v.Reference)
		}
	}
}

// resolvesByKey reports whether the cluster finds the secret whose key in the Compose file is the variable's reference.
func (c converter) resolvesByKey(v api.SecretVariable) bool {
	object := types.FileObjectConfig(c.model.Secrets[v.Reference])
	isRenamedInPreviews := object.Name != "" && !bool(object.External)
	return v.Secret != nil && v.Secret.SecretName == c.objectName(v.Reference, object) && !isRenamedInPreviews
}

// secretVariables refuses the stack's own secrets if they cannot be variables. The cluster checks external secrets.
func (r *refusals) secretVariables(service Service, secrets []swarm.SecretSpec) {
	listed, _ := api.SecretVariablesOf(&service.Spec)
	read := 0
	_, err := api.SecretValues(listed, func(ref *swarm.SecretReference) ([]byte, error) {
		read++
		if i := slices.IndexFunc(secrets, func(s swarm.SecretSpec) bool { return s.Name == ref.SecretName }); i >= 0 {
			return secrets[i].Data, nil
		}
		return nil, nil
	})
	if err == nil {
		return
	}
	path := "services." + service.Key
	if failed := listed[read-1]; failed.Index < len(service.Spec.TaskTemplate.ContainerSpec.Env) {
		path += ".environment." + failed.Name
	}
	r.add(path, "%v", err)
}
