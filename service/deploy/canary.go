package deploy

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/health"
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

func isCanary(s *compose.Service) bool { return s.Spec.Labels[api.CanaryOfLabel] != "" }

// canaryEnded sets the result of a canary that was removed. A promoted canary is only removed after its stable service has
// converged with the canary's spec.
func (f *follower) canaryEnded(stable api.ServiceWithReason) {
	container := func(s swarm.ServiceSpec) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: s.TaskTemplate.ContainerSpec}}
	}
	last := stable.RecentRollouts().Current()
	switch {
	case last.Kind == api.RolloutCanary:
		f.Result, f.Why = health.RolledBack, "the canary was aborted: "+last.Message
	case len(compose.Differences(container(stable.Spec), container(f.spec))) > 0:
		f.Result, f.Why = health.RolledBack, "the canary was aborted, and service "+stable.Spec.Name+" keeps its version"
	default:
		f.Result, f.Converged, f.prepared = health.Succeeded, true, true
	}
}
