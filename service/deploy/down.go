package deploy

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// This file is about the services that "down" removes, and that a later deployment creates again.

// DownServices returns the last specs of the services that "down" has removed, by name.
func (d Deployer) DownServices(ctx context.Context, stack string) (map[string]swarm.ServiceSpec, error) {
	all, err := d.Cluster.DownServices(ctx, stack)
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return nil, err
	}
	byName := map[string]swarm.ServiceSpec{}
	for _, spec := range all {
		byName[spec.Name] = spec
	}
	return byName, nil
}

// servicesAndDown returns the services of the stack, and the result of DownServices if withDown is set.
func (d *deployment) servicesAndDown(ctx context.Context, withDown bool) (services []swarm.Service, down map[string]swarm.ServiceSpec, err error) {
	err = client.Together(
		func() (err error) {
			services, err = d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(d.stack.Name)})
			return err
		},
		func() (err error) {
			if withDown {
				down, err = d.DownServices(ctx, d.stack.Name)
			}
			return err
		},
	)
	return services, down, err
}

// servicesWithImages returns the services of the stack, and those whose images the deployment keeps after "down".
func (d *deployment) servicesWithImages(ctx context.Context) ([]swarm.Service, error) {
	services, down, err := d.servicesAndDown(ctx, d.KeepImagesAfterDown)
	for _, s := range services {
		delete(down, s.Spec.Name) // A one-off command has already chosen the image.
	}
	for _, spec := range down {
		services = append(services, swarm.Service{Spec: spec})
	}
	return services, err
}
