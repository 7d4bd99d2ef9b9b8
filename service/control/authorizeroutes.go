package control

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// This file prevents callers who are restricted to certain stacks from intercepting the HTTP requests of
// other stacks. The checks use the routing table that the built-in reverse proxy would serve, not the labels
// themselves.

// authorizeRoutes rejects a service whose labels would route requests to services of other stacks, serve the
// domains of other stacks, or change their routes.
func (c *Control) authorizeRoutes(v *store.View, old, s *api.Service) error {
	if c.rights.Everywhere(access.Update, access.Services) || !concernsHTTP(old) && !concernsHTTP(s) {
		return nil
	}
	same := old != nil && maps.Equal(api.HTTPLabels(old.Spec.Labels), api.HTTPLabels(s.Spec.Labels)) &&
		old.Spec.Labels[api.StackLabel] == s.Spec.Labels[api.StackLabel]
	if same && old.Scope().Equal(s.Scope()) {
		return nil
	}
	others := slices.DeleteFunc(RoutedServices(v), func(o route.Service) bool { return o.ID == s.ID })
	with := func(s *api.Service) served {
		if !concernsHTTP(s) {
			return c.served(others)
		}
		return c.served(append(slices.Clip(others), RouteService(s)))
	}
	p := &routePermissions{Control: c, view: v, old: old, service: s, before: with(old), after: with(s), mine: map[string]bool{s.ID: true}}
	checks := []func() error{p.targets, p.authServers, p.keepsOthers}
	// Check the routes' domains only if the service's labels or stack changed. Otherwise the only change is
	// the set of objects that the names in the labels are allowed to refer to.
	if !same {
		checks = slices.Insert(checks, 0, p.anyHost, p.hosts)
	}
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func concernsHTTP(s *api.Service) bool { return s != nil && api.HTTPLabels(s.Spec.Labels) != nil }

// served is the routing table that the built-in reverse proxy would use for a set of services.
type served struct {
	*route.Table
	problems []route.Problem
	names    route.Names
}

func (c *Control) served(services []route.Service) served {
	c.Routing.Lock()
	defer c.Routing.Unlock()
	t, problems := c.Routes.Compile(services)
	return served{t, problems, route.NewNames(services)}
}

// authorizeWebPorts rejects a service that publishes port 80 or 443 while a service of another stack has
// routes in the built-in reverse proxy. The proxy would stop serving those routes, and this service would
// receive their requests.
func (c *Control) authorizeWebPorts(v *store.View, old, s *api.Service) error {
	if c.rights.Everywhere(access.Update, access.Services) || len(s.WebPorts()) == 0 || old != nil && len(old.WebPorts()) > 0 {
		return nil
	}
	for o := range v.Services.All() {
		if api.RoutesHTTP(o.Spec.Labels) && !c.rights.May(access.Update, access.Services, orchestrator.StackOf(v, o.Spec.Labels)) {
			return c.MayNot("let service %s publish port %d, which would stop the built-in reverse proxy from serving the routes "+
				"of service %s", s.Spec.Name, s.WebPorts()[0], o.Spec.Name)
		}
	}
	return nil
}
