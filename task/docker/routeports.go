package docker

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

// routesOf returns the endpoint whose routes a task serves. It returns nil if there is none, or if the
// service has turned port checks off. state may be nil.
func routesOf(state *api.NodeState, taskID string) *api.Endpoint {
	if state == nil {
		return nil
	}
	a := state.Tasks[taskID]
	if a == nil || a.Revision == nil || a.Task.OneOff != nil {
		return nil
	}
	e := state.Endpoints[a.Task.ServiceID]
	if e != nil && e.Canary != nil { // A canary serves the routes of its main service.
		for _, other := range state.Endpoints {
			if other.ServiceName == e.Canary.Of {
				e = other
				break
			}
		}
	}
	if e == nil || !route.Routed(e.HTTP) {
		return nil
	}
	if settings, err := api.ReadSettings(a.Revision.Spec.Labels); err == nil && settings.SkipPortCheck {
		return nil
	}
	return e
}

// routePorts returns the ports to which the reverse proxy sends the requests of a service.
func routePorts(state *api.NodeState, e *api.Endpoint) []uint16 {
	var services []route.Service
	for _, o := range state.Endpoints {
		// Only Traefik labels can refer to each other.
		if o == e || len(o.HTTP) > 0 && o.HTTP[api.HTTPLabel] == "" && e.HTTP[api.HTTPLabel] == "" {
			services = append(services, route.Service{ID: o.ServiceID, Name: o.ServiceName, Labels: o.HTTP, Stack: o.Stack, Scope: o.Scope})
		}
	}
	table, _ := route.Compile(services) // The managers report problems with routes.
	return table.Ports(e.ServiceID)
}

// routeDigestOf returns the digest of the routing labels in a service's spec, by which the leader recognizes a probe. It leaves
// out the label that the leader adds for a private preview environment.
func routeDigestOf(e *api.Endpoint) string {
	labels := maps.Clone(e.HTTP)
	delete(labels, api.PrivatePreviewLabel)
	return api.RouteDigest(labels)
}

// ingressAddr returns the IP address at which the reverse proxy reaches a task.
func ingressAddr(state *api.NodeState, t *api.Task) netip.Addr {
	for _, at := range t.Networks {
		if n := state.Networks[at.NetworkID]; n != nil && n.Spec.Ingress {
			return at.Addr.Addr()
		}
	}
	return netip.Addr{}
}

// isFormerRoutePort reports whether a container's readiness labels name a port only because the routes
// had that port when the task's revision was made.
func isFormerRoutePort(state *api.NodeState, taskID string, port uint16) bool {
	e := routesOf(state, taskID)
	if e == nil {
		return false
	}
	labels := state.Tasks[taskID].Revision.Spec.Labels
	if !slices.Contains(api.HTTPPorts(labels), port) || api.RouteDigest(api.HTTPLabels(labels)) == routeDigestOf(e) {
		return false
	}
	published := slices.Contains(publishedTargets(state, taskID), api.SocketPort{Protocol: "tcp", Number: port})
	return !published && !slices.Contains(route.OwnPorts(e.HTTP, e.ServiceName), port)
}
