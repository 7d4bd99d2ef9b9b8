package alert

import (
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// readRoutes adds the certificates and the routes of the cluster to facts that have a view.
func (f *facts) readRoutes(c *control.Control) {
	if c.Certificates != nil {
		f.certificates = c.Certificates.Status()
	}
	view := f.view
	f.routesByStack = sync.OnceValue(func() map[string][]*route.Route {
		table, _ := c.CompileRoutes(view)
		routes := map[string][]*route.Route{}
		for _, of := range control.EachServer(table) {
			if s, ok := view.Services.Get(of.Server.Service); ok {
				stack := orchestrator.StackOf(view, s.Spec.Labels)
				routes[stack] = append(routes[stack], of.Route)
			}
		}
		return routes
	})
}

func (f facts) certificateConditions() (all []condition) {
	var stacksByHost map[string][]string
	for _, c := range f.certificates {
		hasFailed := c.Problem != "" && !c.IsPending
		// A new leader does not know of a certificate problem until it has tried a renewal itself. The alert
		// is therefore resolved only when the certificate is healthy.
		inOrder := c.Source != acme.FromCluster && c.Until.Sub(f.now) > c.Until.Sub(c.Since)/3
		if c.NeedsSetup || !hasFailed && inOrder {
			continue
		}
		if hasFailed && stacksByHost == nil {
			stacksByHost = f.stacksByHost()
		}
		failure := alert(kindCertificate, c.Name, "the certificate of "+c.Name+" cannot be obtained or renewed", c.Problem, "http ls")
		all = append(all, condition{Alert: failure, lingers: !hasFailed, stacks: stacksByHost[c.Name]})
	}
	return all
}

// stacksByHost returns the stacks that serve each domain over HTTPS. Several stacks can share a domain with different paths.
func (f facts) stacksByHost() map[string][]string {
	stacks := map[string][]string{}
	for stack, routes := range f.routesByStack() {
		for _, r := range routes {
			for _, host := range r.Hosts() {
				if r.Secure && !slices.Contains(stacks[host], stack) {
					stacks[host] = append(stacks[host], stack)
				}
			}
		}
	}
	return stacks
}
