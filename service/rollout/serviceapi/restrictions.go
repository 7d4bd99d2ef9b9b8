package serviceapi

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// keepRestrictions returns the exposure that a rollback to a revision restores. A rollback must not open a service to
// more clients, so a restriction that the earlier exposure does not have stays as it is. The user may have added it
// for every version, and a revision may have run with it without recording it.
func keepRestrictions(earlier, present specs.Exposure) specs.Exposure {
	earlier.Labels = maps.Clone(earlier.Labels)
	keepHostIPs(earlier, present)
	guards := route.Guards(earlier.Labels)
	keepRouteGuards(earlier.Labels, present.Labels)
	if !slices.Equal(guards, route.Guards(earlier.Labels)) {
		earlier.Endpoint = withoutBypasses(earlier, present)
	}
	return earlier
}

// withoutBypasses returns the earlier ports, except for those that would open again and bypass a guard of a route.
func withoutBypasses(earlier, present specs.Exposure) *swarm.EndpointSpec {
	if earlier.Endpoint == nil {
		return nil
	}
	spec := &swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: earlier.Labels}, EndpointSpec: earlier.Endpoint}
	routed := route.OwnPorts(earlier.Labels, "earlier") // Without a result, or with port 0, any port may be routed.
	open := route.UnboundTCPPorts(&swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: present.Labels}, EndpointSpec: present.Endpoint})
	reopened := sets.Of(sets.Without(route.UnboundTCPPorts(spec), open))
	kept := slices.DeleteFunc(slices.Clone(earlier.Endpoint.Ports), func(p swarm.PortConfig) bool {
		isRouted := len(routed) == 0 || routed[0] == 0 || slices.Contains(routed, uint16(p.TargetPort))
		return isRouted && reopened[p]
	})
	return &swarm.EndpointSpec{Mode: earlier.Endpoint.Mode, Ports: kept}
}

// keepHostIPs adds the present host IPs of the earlier ports to an exposure that has none.
func keepHostIPs(earlier, present specs.Exposure) {
	if api.HostIPsOf(earlier.Labels).Restrict() || earlier.Endpoint == nil {
		return
	}
	ports := earlier.Endpoint.Ports
	// The IP addresses of a port in host mode are fixed in the container, so a revision with such a port ran without any.
	inHostMode := func(p swarm.PortConfig) bool { return p.PublishMode == swarm.PortConfigPublishModeHost }
	if len(ports) == 0 || slices.ContainsFunc(ports, inHostMode) {
		return
	}
	kept := slices.DeleteFunc(api.HostIPsOf(present.Labels), func(e api.HostIP) bool { return !concerns(e, ports) })
	if len(kept) > 0 {
		earlier.Labels[api.HostIPLabel] = kept.String()
	}
}

// keepRouteGuards adds the present passwords, authentication servers and allowed clients to earlier routes that do not
// have them.
func keepRouteGuards(earlier, present map[string]string) {
	hosts := earlier[api.HTTPLabel]
	hasOwnRoutes := hosts != "" && hosts != api.HTTPTraefik
	if !hasOwnRoutes && !api.TraefikRoutes(earlier) {
		return
	}
	if api.AsksForLogin(present) && !api.AsksForLogin(earlier) {
		earlier[api.LoginLabel] = present[api.LoginLabel]
		delete(earlier, api.LoginExceptLabel)
		if paths := present[api.LoginExceptLabel]; paths != "" {
			earlier[api.LoginExceptLabel] = paths
		}
	}
	for _, label := range route.AccessLabels() {
		if hasOwnRoutes && earlier[label] == "" && present[label] != "" {
			earlier[label] = present[label]
		}
	}
	guards := route.Guards(earlier)
	if !slices.ContainsFunc(route.Guards(present), func(name string) bool { return !slices.Contains(guards, name) }) {
		return
	}
	// A Traefik middleware cannot be moved to other routers, so the service keeps its present routes.
	maps.DeleteFunc(earlier, func(label, _ string) bool { return api.ConcernsHTTP(label) })
	for label, value := range present {
		if api.ConcernsHTTP(label) {
			earlier[label] = value
		}
	}
}
