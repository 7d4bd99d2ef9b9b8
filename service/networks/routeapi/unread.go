package routeapi

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// UnreadLabelWarnings returns a warning if a service has Traefik labels that nothing reads. That happens in an upgraded
// cluster, whose default is to leave these labels alone. There is no warning if the administrator has chosen that, or
// if the user's own reverse proxy runs in the cluster.
func UnreadLabelWarnings(v *store.View, s *api.Service) []string {
	labels, cluster := s.Spec.Labels, v.Cluster()
	if labels[api.HTTPLabel] != "" || !api.TraefikRoutes(labels) || cluster == nil {
		return nil
	}
	if readsTraefik(v) || cluster.Spec.Labels[control.TraefikLabels] != "" || WebPortOwner(v) != nil {
		return nil
	}
	return []string{`the service's Traefik labels create no routes in this swarm: run "shoal swarm update --traefik-labels" and deploy again, ` +
		"or add the label " + api.HTTPLabel + "=" + api.HTTPTraefik}
}
