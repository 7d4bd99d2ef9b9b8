package planner

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// checkLostMounts refuses a deployment with Swarm's semantics that would take data or project files from a service that
// was deployed with Compose's. The same Compose file is valid under both, so a forgotten flag is enough for this mistake.
func (p *planner) checkLostMounts() {
	if p.stack.Semantics == compose.ComposeSemantics {
		return
	}
	for _, s := range p.stack.Services {
		name := s.Spec.Name
		if lost := compose.LostMounts(p.had[name].Spec, s.Spec); len(lost) > 0 {
			p.invalid(api.KindService, name, "service %s was deployed with the semantics of Docker Compose, and "+
				`with those of Swarm it would no longer mount %s: add --compose. To deploy it with Swarm's semantics `+
				`anyway, first run "shoal service rm %[1]s", which keeps its volumes`, name, strings.Join(lost, ", "))
		}
	}
}
