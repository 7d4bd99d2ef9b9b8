package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/specs"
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
	services, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(d.stack.Name)})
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

// findReturning finds the services that the plan creates again after "down".
func (p *planner) findReturning(ctx context.Context) error {
	isMissing := func(s compose.Service) bool {
		had := p.had[s.Spec.Name]
		return had.ID == "" || api.IsOnlyForRun(had.Spec.Labels)
	}
	isProject := p.stack.Semantics == compose.ComposeSemantics || p.KeepImagesAfterDown
	if !isProject || !slices.ContainsFunc(p.stack.Services, isMissing) {
		return nil
	}
	down, err := p.DownServices(ctx, p.stack.Name)
	p.result.returning = map[string]swarm.ServiceSpec{}
	for _, s := range p.stack.Services {
		if spec, wasDown := down[s.Spec.Name]; wasDown && isMissing(s) {
			p.result.returning[spec.Name] = spec
		}
	}
	return err
}

// lastSpec returns the spec that a service has, or had before "down". It is empty for a new service.
func (p *Plan) lastSpec(name string, had swarm.Service) swarm.ServiceSpec {
	if spec, returns := p.returning[name]; returns && had.ID == "" {
		return spec
	}
	return had.Spec
}

// imageAfterDown chooses the image of a returning service as if the service had kept running, and warns if its tag has moved.
func (p *planner) imageAfterDown(ctx context.Context, service *compose.Service, auth string) (warnings []string) {
	written, last := copyOf(service.Spec), p.result.returning[service.Spec.Name]
	warnings = p.image(ctx, service, last, auth)
	kept := imageOf(&service.Spec)
	if p.resolveMode(*service) != ResolveChanged || kept != imageOf(&last) || !hasDigest(kept) || !namesImage(imageOf(&written), kept) {
		return warnings
	}
	found := p.lookUp(ctx, &written, kept, auth)
	if _, isFromNodes := specs.CutRebuilt(found.image); found.failure != nil || isFromNodes || p.isSameImage(ctx, kept, found.image, auth) {
		return warnings
	}
	return append(warnings, fmt.Sprintf(`service %s keeps the image that it had before "down", although the tag %s has moved: `+
		`to upgrade, add "--pull always" to your up command`, last.Name, imageOf(&written)))
}

// sinceDown returns the releases after the last "down", given the history with the newest release first. A failed or
// canceled deployment must not start a release that the user has taken down.
func sinceDown(history []api.Release) []api.Release {
	if i := slices.IndexFunc(history, func(r api.Release) bool { return r.TakenDown }); i >= 0 {
		return history[:i]
	}
	return history
}
