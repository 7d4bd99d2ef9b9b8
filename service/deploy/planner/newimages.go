package planner

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// planNewImages plans an automatic image update. The cluster has checked the new images before the submission.
func (p *planner) planNewImages(ctx context.Context) error {
	in := p.request
	var updated []api.RollbackService
	for _, name := range slices.Sorted(maps.Keys(in.Images)) {
		if had, exists := p.had[name]; exists {
			updated = append(updated, api.RollbackService{Spec: WithImage(had.Spec, in.Images[name]), After: in.After[name]})
		}
	}
	p.stack.Services = releasedServices(p.stack.Name, updated)
	order, err := p.order(ctx)
	if err != nil {
		return err
	}
	for _, service := range order {
		name := service.Spec.Name
		object := api.StackObject{Kind: api.KindService, Name: name, ID: p.had[name].ID}
		p.result.add(Operation{Verb: VerbUpdate, StackObject: object, Service: &service, Had: p.had[name], NewImage: in.Images[name]}, Replace)
	}
	return nil
}

// WithImage returns a copy of a spec with another image.
func WithImage(spec swarm.ServiceSpec, image string) swarm.ServiceSpec {
	spec = copyOf(spec)
	spec.TaskTemplate.ContainerSpec.Image = image
	return spec
}
