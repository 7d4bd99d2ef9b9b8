package planner

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// IDs has the IDs of the objects that services refer to, by name.
type IDs struct{ Secrets, Configs, Networks map[string]string }

// NewIDs returns the IDs of secrets and configs, and of no networks.
func NewIDs(secrets []swarm.Secret, configs []swarm.Config) IDs {
	ids := IDs{Secrets: map[string]string{}, Configs: map[string]string{}, Networks: map[string]string{}}
	for _, o := range secrets {
		ids.Secrets[o.Spec.Name] = o.ID
	}
	for _, o := range configs {
		ids.Configs[o.Spec.Name] = o.ID
	}
	return ids
}

// Insert returns a copy of a service spec in which secrets, configs and networks are referenced by ID. It
// also returns the referenced objects that do not exist yet.
func (ids IDs) Insert(spec swarm.ServiceSpec) (_ swarm.ServiceSpec, missing []string) {
	spec = copyOf(spec)
	missing = insertIDs(&spec, ids.Secrets, ids.Configs, ids.Networks)
	box := spec.TaskTemplate.ContainerSpec
	if box.Privileges != nil && box.Privileges.CredentialSpec != nil {
		box.Privileges = api.Clone(box.Privileges)
		credentials := api.Clone(box.Privileges.CredentialSpec)
		credentials.Config = cmp.Or(ids.Configs[credentials.Config], credentials.Config)
		box.Privileges.CredentialSpec = credentials
	}
	return spec, missing
}

// insertIDs fills in the IDs of the secrets, configs and networks that a service spec refers to by name. For
// objects that do not exist yet, it uses the name as the ID, and returns these objects as missing.
func insertIDs(spec *swarm.ServiceSpec, secrets, configs, networks map[string]string) (missing []string) {
	task := &spec.TaskTemplate
	id := func(kind, name string, ids map[string]string) string {
		if ids[name] == "" {
			missing = append(missing, kind+" "+name)
		}
		return cmp.Or(ids[name], name)
	}
	for _, r := range task.ContainerSpec.Secrets {
		r.SecretID = id("secret", r.SecretName, secrets)
	}
	for _, r := range task.ContainerSpec.Configs {
		r.ConfigID = id("config", r.ConfigName, configs)
	}
	task.Networks = slices.Clone(task.Networks)
	for i, n := range task.Networks {
		task.Networks[i].Target = id("network", n.Target, networks)
	}
	return missing
}

// copyOf copies a service spec, including the nested lists that the caller modifies.
func copyOf(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.TaskTemplate.Placement != nil {
		placement := *spec.TaskTemplate.Placement
		spec.TaskTemplate.Placement = &placement
	}
	box := *spec.TaskTemplate.ContainerSpec
	box.Secrets, box.Configs = cloneAll(box.Secrets), cloneAll(box.Configs)
	spec.TaskTemplate.ContainerSpec = &box
	return spec
}

func cloneAll[T any](list []*T) []*T {
	list = slices.Clone(list)
	for i := range list {
		list[i] = api.Clone(list[i])
	}
	return list
}
