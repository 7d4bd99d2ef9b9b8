package deploy

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// planImages returns the plan of an automatic image update. The cluster has checked the new images before the submission.
func (d *execution) planImages(ctx context.Context) (*Plan, error) {
	p, err := d.newPlanner(ctx)
	if err != nil {
		return nil, err
	}
	var updated []api.RollbackService
	for _, name := range slices.Sorted(maps.Keys(d.request.Images)) {
		if had, exists := p.had[name]; exists {
			updated = append(updated, api.RollbackService{Spec: withImage(had.Spec, d.request.Images[name]), After: d.request.After[name]})
		}
	}
	d.stack.Services = releasedServices(d.stack.Name, updated)
	order, err := p.order()
	if err != nil {
		return nil, err
	}
	for _, service := range order {
		name := service.Spec.Name
		object := Object{api.KindService, name, p.had[name].ID}
		p.result.add(Operation{Verb: VerbUpdate, Object: object, service: &service, had: p.had[name], newImage: d.request.Images[name]}, Replace)
	}
	return p.result, nil
}

func withImage(spec swarm.ServiceSpec, image string) swarm.ServiceSpec {
	spec = copyOf(spec)
	spec.TaskTemplate.ContainerSpec.Image = image
	return spec
}
