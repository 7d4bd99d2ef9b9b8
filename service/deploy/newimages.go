package deploy

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
)

// planImages returns the plan of an automatic image update. The cluster has checked the new images before the submission.
func (d *deployment) planImages(ctx context.Context) (*Plan, error) {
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

// migratesForFollower reports whether an automatic update has given a job the later version that another service of the
// stack keeps. The job must keep it, too, or a deployment would run the migration of the file's older version.
func (p *planner) migratesForFollower(job, had swarm.ServiceSpec) bool {
	return api.Job(job.Mode) && sameImage(job, had) && slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool {
		followed, isKept := api.KeepFollowed(s.Spec, p.had[s.Spec.Name].Spec)
		return isKept && s.Spec.Name != job.Name && sameImage(s.Spec, job) && followed.TaskTemplate.ContainerSpec.Image == had.TaskTemplate.ContainerSpec.Image
	})
}
