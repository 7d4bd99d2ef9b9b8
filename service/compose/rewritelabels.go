package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// rewriteLabels makes shoal's settings and Traefik's labels under "labels" apply to the service. Traefik's labels also
// stay on the containers, where a Traefik outside the project may read them.
func (r *rewriter) rewriteLabels(s *types.ServiceConfig) {
	routes := api.ForTraefik(s.Labels) && !r.ownTraefik
	for label, value := range s.Labels {
		switch {
		case strings.HasPrefix(label, api.SettingPrefix):
			setLabel(s, label, value)
			delete(s.Labels, label)
		case routes && api.ConcernsHTTP(label):
			setLabel(s, label, value)
		}
	}
}

// runsTraefik reports whether the project has its own Traefik, which reads the labels of containers.
func (p *Project) runsTraefik() bool {
	for _, s := range p.model.Services {
		if api.RunsTraefik(&swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: s.Image}}}) {
			return true
		}
	}
	return false
}

// warnContainerRoutes warns about Traefik labels that create no routes, because they are labels of the containers.
func (c converter) warnContainerRoutes() {
	for _, key := range slices.Sorted(maps.Keys(c.model.Services)) {
		s := c.model.Services[key]
		if api.ForTraefik(s.Labels) && !api.ForTraefik(copied(s.Deploy).Labels) {
			c.warn("services."+key+".labels", "the built-in reverse proxy ignores Traefik labels on containers: "+
				`move them to deploy.labels, or deploy with "shoal up"`)
		}
	}
}
