package deploy

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// ServiceChange returns the spec that the plan gives to an existing service, with its image pinned, and the names of the
// Compose fields that change. The spec is empty if the plan has no such service.
func (p *Plan) ServiceChange(name string) (spec swarm.ServiceSpec, fields []string) {
	for _, op := range p.operations {
		if op.service != nil && op.Name == name {
			spec, _ = p.ids.insert(op.service.Spec)
			spec, _ = compose.Keep(spec, op.had.Spec)
			return spec, compose.ChangedFields(op.had.Spec, spec, nil)
		}
	}
	return spec, nil
}

// EditedFiles returns the existing secrets and configs of a service whose content the plan changes. Project files have the
// name of their path.
func (p *Plan) EditedFiles(spec swarm.ServiceSpec) (names []string) {
	secrets, configs := api.FileIDs(spec.TaskTemplate.ContainerSpec)
	used := slices.Concat(secrets, configs)
	for _, op := range p.operations {
		isReplaced := func(c Change) bool { return c.Kind == string(op.Kind) && c.Name == op.Name && c.Action == Replace }
		switch {
		case !slices.Contains(used, op.ID) || !slices.ContainsFunc(p.Changes, isReplaced):
		case op.secret != nil && op.secret.Labels[api.ProjectPathLabel] != "":
			names = append(names, op.secret.Labels[api.ProjectPathLabel])
		default:
			names = append(names, string(op.Kind)+" "+op.Name)
		}
	}
	return slices.Compact(names)
}
