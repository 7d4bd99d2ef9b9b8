package routeapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// Bypass is a published port through which every client reaches tasks that a route protects with a login or a list of
// allowed addresses.
type Bypass struct {
	Service string
	Port    swarm.PortConfig
	Rule    string // the rule of the route
}

// Bypasses returns the bypasses of a cluster's services, in the order of the routes.
func Bypasses(v *store.View) []Bypass {
	return bypassesOf(slices.Collect(v.Services.All()))
}

// CheckBypasses refuses a change with which a bypass begins. The port may belong to another service, because Traefik labels
// can protect the routes of other services. old is nil for a new service.
func CheckBypasses(v *store.View, s, old *api.Service) error {
	if !concernsRoutes(s) || old != nil && hasSameExposure(s, old) {
		return nil
	}
	others := slices.DeleteFunc(relatedServices(v, s), func(o *api.Service) bool { return o.ID == s.ID })
	after := bypassesOf(append(slices.Clip(others), s))
	if len(after) == 0 {
		return nil
	}
	if old != nil {
		others = append(others, old)
	}
	before := bypassesOf(others)
	for _, b := range after {
		if !slices.ContainsFunc(before, b.isSamePort) {
			return control.Invalid("%s", b.refusal())
		}
	}
	return nil
}

// relatedServices returns the services whose labels or ports can make a bypass together with those of s, so that the check
// does not have to compile all routes of a large cluster. The result may include the stored version of s.
func relatedServices(v *store.View, s *api.Service) []*api.Service {
	name := cmp.Or(s.Spec.Labels[api.CanaryOfLabel], s.Spec.Name)
	related := slices.Collect(v.Services.By(store.ByCanary, name))
	stable, exists := v.Services.One(store.ByName, name)
	if exists {
		related = append(related, stable)
	}
	if !marked(s) && !marked(stable) {
		return related // Only Traefik labels refer to other services.
	}
	hasPorts := func(o *api.Service) bool { return concernsRoutes(o) && len(api.PortsOf(&o.Spec)) > 0 }
	for other := range v.Services.All() {
		if hasPorts(s) || hasPorts(other) {
			return slices.Collect(v.Services.All())
		}
	}
	return nil
}

func concernsRoutes(s *api.Service) bool {
	return s.Spec.Labels[api.HTTPLabel] != "" || s.Spec.Labels[api.CanaryOfLabel] != ""
}

func hasSameExposure(s, old *api.Service) bool {
	return maps.Equal(api.HTTPLabels(s.Spec.Labels), api.HTTPLabels(old.Spec.Labels)) &&
		s.Spec.Labels[api.CanaryOfLabel] == old.Spec.Labels[api.CanaryOfLabel] &&
		slices.Equal(route.UnboundTCPPorts(&s.Spec), route.UnboundTCPPorts(&old.Spec))
}

// bypassesOf compiles the routes only if some service could have a bypass, because that is slow in a large cluster.
func bypassesOf(services []*api.Service) (all []Bypass) {
	var routed []route.Service
	hasGuard := false
	names := map[string]string{}              // the names of the services with routes, by ID
	publishers := map[string][]*api.Service{} // the services with open ports, by the service whose requests they serve
	for _, s := range services {
		if one := control.RouteService(s); one.Labels != nil {
			routed, names[s.ID] = append(routed, one), s.Spec.Name
			hasGuard = hasGuard || len(route.Guards(one.Labels)) > 0
		}
		if concernsRoutes(s) && len(route.UnboundTCPPorts(&s.Spec)) > 0 {
			name := cmp.Or(s.Spec.Labels[api.CanaryOfLabel], s.Spec.Name)
			publishers[name] = append(publishers[name], s)
		}
	}
	if !hasGuard || len(publishers) == 0 {
		return nil
	}
	table, _ := route.Compile(routed)
	for _, guarded := range table.Guarded() {
		for _, s := range publishers[names[guarded.Service]] {
			for _, port := range guarded.Bypasses(&s.Spec) {
				if b := (Bypass{Service: s.Spec.Name, Port: port, Rule: guarded.Route.Rule}); !slices.ContainsFunc(all, b.isSamePort) {
					all = append(all, b)
				}
			}
		}
	}
	return all
}

func (b Bypass) isSamePort(other Bypass) bool {
	return b.Service == other.Service && b.Port.TargetPort == other.Port.TargetPort && b.Port.PublishedPort == other.Port.PublishedPort
}

func (b Bypass) refusal() string {
	line := fmt.Sprintf("%d:%d", cmp.Or(b.Port.PublishedPort, b.Port.TargetPort), b.Port.TargetPort)
	return fmt.Sprintf("port %[1]s of service %[2]s would let every client bypass the login or the allowed addresses of the route %[3]s: "+
		`remove the port, or name its IP address: "127.0.0.1:%[1]s" for the nodes' own programs, or "0.0.0.0:%[1]s" for everyone. `+
		"Without a Compose file, or with docker stack deploy, put the IP address into the label %[4]s",
		line, b.Service, b.Rule, api.HostIPLabel)
}
