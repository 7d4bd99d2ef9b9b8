package deploy

import (
	"context"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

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
	ids := planner.NewIDs(secretList, configList)
	return ids.Secrets, ids.Configs, nil
}

// InsertIDs fills in the IDs of the secrets, configs and networks that a service spec refers to by name, and returns the
// objects that do not exist.
func InsertIDs(spec *swarm.ServiceSpec, secrets, configs, networks map[string]string) (missing []string) {
	*spec, missing = planner.IDs{Secrets: secrets, Configs: configs, Networks: networks}.Insert(*spec)
	return missing
}
