package deploy

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// This file is about the services that "down" removes, and that a later deployment creates again.

// TakeDown is like Remove, but a stack that has data keeps its releases, with their images and restore points.
func (d Deployer) TakeDown(ctx context.Context, stack string) error {
	return d.remove(ctx, stack, true)
}

// AnnounceDown tells the cluster that the named services, or else all services of a stack, are about to be removed. A
// deployment with Options.KeepImagesAfterDown then gives them the same images.
func (d Deployer) AnnounceDown(ctx context.Context, stack string, services ...string) error {
	_, err := keepReleases(ctx, d.Cluster, stack, services)
	return err
}

func keepReleases(ctx context.Context, cluster *client.Client, stack string, services []string) (endpoint.ReleasesKept, error) {
	answer, err := cluster.KeepReleases(ctx, stack, endpoint.Takedown{Services: services})
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return answer, fmt.Errorf("keep the releases of stack %s: %w", stack, err)
	}
	return answer, nil
}

// DownServices returns the last specs of the services that were removed after AnnounceDown or by TakeDown, by name.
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
