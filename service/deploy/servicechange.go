package deploy

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/service/compose"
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
