package deploy

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// ServiceChange returns the spec that the plan gives to an existing service, with its image pinned, and the names of the
// Compose fields that change. The spec is empty if the plan has no such service.
func (p *Plan) ServiceChange(name string) (spec swarm.ServiceSpec, fields []string) {
	for _, step := range p.steps {
		if step.Spec != nil && step.Name == name {
			return *step.Spec, step.ChangedFields
		}
	}
	return spec, nil
}

// EditedFiles returns the existing secrets and configs of a service whose content the plan changes. Project files have the
// name of their path.
func (p *Plan) EditedFiles(spec swarm.ServiceSpec) (names []string) {
	secrets, configs := api.FileIDs(spec.TaskTemplate.ContainerSpec)
	used := slices.Concat(secrets, configs)
	for _, step := range p.steps {
		isReplaced := func(c Change) bool {
			return c.Kind == string(step.Kind) && c.Name == step.Name && c.Action == planner.Replace
		}
		switch {
		case !slices.Contains(used, step.ID) || !slices.ContainsFunc(p.Changes, isReplaced):
		case step.ProjectPath != "":
			names = append(names, step.ProjectPath)
		default:
			names = append(names, string(step.Kind)+" "+step.Name)
		}
	}
	return slices.Compact(names)
}
