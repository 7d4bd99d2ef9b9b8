package deploy

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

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

// servicesWithImages returns the services of the stack, and those whose images the deployment keeps after "down".
func (d *deployment) servicesWithImages(ctx context.Context) ([]swarm.Service, error) {
	services, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(d.stack.Name)})
	if err != nil || !d.KeepImagesAfterDown {
		return services, err
	}
	down, err := d.DownServices(ctx, d.stack.Name)
	for _, s := range services {
		delete(down, s.Spec.Name) // A one-off command has already chosen the image.
	}
	for _, spec := range down {
		services = append(services, swarm.Service{Spec: spec})
	}
	return services, err
}
