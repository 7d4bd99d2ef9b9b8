package planner

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// orderCanaries puts each canary after its stable service. The cluster stores the spec that the stable service has when
// the canary is created, and needs that spec to promote the canary.
func (p *planner) orderCanaries() {
	keys := map[string]string{}
	for _, s := range p.stack.Services {
		keys[s.Spec.Name] = s.Key
	}
	for _, s := range p.stack.Services {
		if stable, ok := keys[s.Spec.Labels[api.CanaryOfLabel]]; ok {
			p.stack.Precede(stable, s.Key)
		}
	}
}

// IsCanary reports whether a service is the canary of another.
func IsCanary(s *compose.Service) bool { return s.Spec.Labels[api.CanaryOfLabel] != "" }
