package compose

import (
	"cmp"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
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
	if err != nil {
		r.add(variablePath(service, listed[read-1]), "%v", err)
	}
}

// unlistedSecrets refuses references to secrets that the files declare, but the service does not list. The text of the
// reference would become the password. Listing the secret automatically would let an env_file or a variable of the shell
// choose which secrets a service gets.
func (r *refusals) unlistedSecrets(service Service, declared types.Secrets) {
	_, unlisted := api.SecretVariablesOf(&service.Spec)
	for _, v := range unlisted {
		if key, ok := r.secretKey(declared, v.Reference); ok {
			r.add(variablePath(service, v), "variable %s would get the text %q instead of the secret, because the service does not list it: "+
				"add %s to services.%s.secrets", v.Name, api.SecretScheme+v.Reference, key, service.Key)
		}
	}
}

// secretKey returns the key of the top-level secret that a reference would name if the service listed that secret.
func (c converter) secretKey(declared types.Secrets, reference string) (string, bool) {
	if _, ok := declared[reference]; ok {
		return reference, true
	}
	for _, key := range slices.Sorted(maps.Keys(declared)) {
		name := c.objectName(key, types.FileObjectConfig(declared[key]))
		if name == reference || name == scope(c.stack, reference) {
			return key, true
		}
	}
	return "", false
}

// variablePath returns the field that sets a variable. For the variable of a hook, that is the service.
func variablePath(service Service, v api.SecretVariable) string {
	path := "services." + service.Key
	if v.Index < len(service.Spec.TaskTemplate.ContainerSpec.Env) {
		path += ".environment." + v.Name
	}
	return path
}
