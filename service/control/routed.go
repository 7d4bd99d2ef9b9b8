package control

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
)

// server is an HTTP route paired with one of its backend services.
type server struct {
	*route.Route
	route.Server
}

// EachServer returns the routes of a routing table, with one entry for each backend service of a route.
func EachServer(t *route.Table) (out []server) {
	for _, r := range t.Routes() {
		for _, s := range r.Servers() {
			out = append(out, server{r, s})
		}
	}
	return out
}

// RoutedServices returns the services that have HTTP routing labels.
func RoutedServices(v *store.View) (out []route.Service) {
	for s := range v.Services.All() {
		if one := RouteService(s); one.Labels != nil {
			out = append(out, one)
		}
	}
	return out
}

// RouteService returns the parts of a service that HTTP routing needs, in the form that nodes receive. Labels
// is nil if the service has no HTTP routing labels.
func RouteService(s *api.Service) route.Service {
	return route.Service{ID: s.ID, Name: s.Spec.Name, Labels: api.HTTPLabels(s.Spec.Labels), Stack: s.Spec.Labels[api.StackLabel], Scope: s.Scope()}
}

// CompileRoutes returns the HTTP routes of all services, and any problems with those routes.
func (c *Control) CompileRoutes(v *store.View) (*route.Table, []route.Problem) {
	c.Routing.Lock()
	defer c.Routing.Unlock()
	return c.Routes.Compile(RoutedServices(v))
}

// claims caches which requests the HTTP routes of a service match. Stored services are immutable, so a
// different pointer means that the service has changed.
type claims struct {
	of    *api.Service
	texts []string
}

// ClaimedByOthers reports whether another service's route may match one of the given requests; see
// route.Table.Claims. It parses only the labels of services that have changed since the last call.
func (c *Control) ClaimedByOthers(v *store.View, s *api.Service, requests []string) bool {
	asked := map[string]bool{}
	for _, r := range requests {
		asked[r] = true
	}
	c.Routing.Lock()
	defer c.Routing.Unlock()
	if len(c.claims) > 2*v.Services.Len()+100 { // the cache has many entries for removed services
		clear(c.claims)
	}
	for o := range v.Services.All() {
		known := c.claims[o.ID]
		if known.of != o {
			known = claims{of: o}
			if api.RoutesHTTP(o.Spec.Labels) {
				t, _ := route.Compile([]route.Service{RouteService(o)})
				known.texts = t.Claims()
			}
			c.claims[o.ID] = known
		}
		if o.ID != s.ID && slices.ContainsFunc(known.texts, func(r string) bool { return asked[r] }) {
			return true
		}
	}
	return false
}
