package planner

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// This file is about the services that "down" removes, and that a later deployment creates again.

// findReturning finds the services that the plan creates again after "down".
func (p *planner) findReturning() {
	if p.stack.Semantics != compose.ComposeSemantics && !p.KeepImagesAfterDown {
		return
	}
	down := map[string]swarm.ServiceSpec{}
	for _, spec := range p.state.Down {
		down[spec.Name] = spec
	}
	p.result.returning = map[string]swarm.ServiceSpec{}
	for _, s := range p.stack.Services {
		had := p.had[s.Spec.Name]
		if spec, wasDown := down[s.Spec.Name]; wasDown && (had.ID == "" || api.IsOnlyForRun(had.Spec.Labels)) {
			p.result.returning[spec.Name] = spec
		}
	}
}

// lastSpec returns the spec that a service has, or had before "down". It is empty for a new service.
func (p *Plan) lastSpec(name string, had swarm.Service) swarm.ServiceSpec {
	if spec, returns := p.returning[name]; returns && had.ID == "" {
		return spec
	}
	return had.Spec
}

// imageAfterDown chooses the image of a returning service as if the service had kept running, and warns if its tag has moved.
func (p *planner) imageAfterDown(service *compose.Service, auth string) (warnings []string) {
	written, last := copyOf(service.Spec), p.result.returning[service.Spec.Name]
	warnings = p.image(service, last, auth)
	kept := ImageOf(&service.Spec)
	if p.resolveMode(*service) != ResolveChanged || kept != ImageOf(&last) || !HasDigest(kept) || !NamesImage(ImageOf(&written), kept) {
		return warnings
	}
	found := p.lookUp(&written, kept)
	if _, isFromNodes := specs.CutRebuilt(found.Image); found.Failure != "" || isFromNodes || p.isSameImage(kept, found.Image, auth) {
		return warnings
	}
	return append(warnings, fmt.Sprintf(`service %s keeps the image that it had before "down", although the tag %s has moved: `+
		`to upgrade, add "--pull always" to your up command`, last.Name, ImageOf(&written)))
}
