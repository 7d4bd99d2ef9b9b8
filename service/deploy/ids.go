package deploy

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// objectIDs has the IDs of the objects that services refer to, by name.
type objectIDs struct{ secrets, configs, networks map[string]string }

func newObjectIDs() objectIDs {
	return objectIDs{secrets: map[string]string{}, configs: map[string]string{}, networks: map[string]string{}}
}

func (ids objectIDs) clone() objectIDs {
	return objectIDs{secrets: maps.Clone(ids.secrets), configs: maps.Clone(ids.configs), networks: maps.Clone(ids.networks)}
}

func (ids objectIDs) addFiles(secrets []swarm.Secret, configs []swarm.Config) {
	for _, o := range secrets {
		ids.secrets[o.Spec.Name] = o.ID
	}
	for _, o := range configs {
		ids.configs[o.Spec.Name] = o.ID
	}
}

// insert returns a copy of a service spec in which secrets, configs and networks are referenced by ID. It
// also returns the referenced objects that do not exist yet.
func (ids objectIDs) insert(spec swarm.ServiceSpec) (_ swarm.ServiceSpec, missing []string) {
	spec = copyOf(spec)
	missing = InsertIDs(&spec, ids.secrets, ids.configs, ids.networks)
	box := spec.TaskTemplate.ContainerSpec
	if box.Privileges != nil && box.Privileges.CredentialSpec != nil {
		box.Privileges = api.Clone(box.Privileges)
		credentials := api.Clone(box.Privileges.CredentialSpec)
		credentials.Config = cmp.Or(ids.configs[credentials.Config], credentials.Config)
		box.Privileges.CredentialSpec = credentials
	}
	return spec, missing
}

// FileIDs returns the IDs of all secrets and configs by name.
func FileIDs(ctx context.Context, docker *dockerclient.Client) (secrets, configs map[string]string, err error) {
	secretList, err := docker.SecretList(ctx, swarm.SecretListOptions{})
	if err != nil {
		return nil, nil, err
	}
	configList, err := docker.ConfigList(ctx, swarm.ConfigListOptions{})
	if err != nil {
		return nil, nil, err
	}
	ids := newObjectIDs()
	ids.addFiles(secretList, configList)
	return ids.secrets, ids.configs, nil
}

// InsertIDs fills in the IDs of the secrets, configs and networks that a service spec refers to by name. For
// objects that do not exist yet, it uses the name as the ID, and returns these objects as missing.
func InsertIDs(spec *swarm.ServiceSpec, secrets, configs, networks map[string]string) (missing []string) {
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
