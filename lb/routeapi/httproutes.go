// Package routeapi shows and checks the HTTP routes of services.
package routeapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/acme"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// HTTPRoutes returns the routes of all services, in order of their service, with those that are
// not served because something is wrong with them.
func HTTPRoutes(c *control.Control) []api.HTTPRoute {
	v := c.Visible()
	table, problems := c.CompileRoutes(c.View())
	certs := map[string]acme.Status{}
	if c.Certificates != nil {
		for _, s := range c.Certificates.Status() {
			certs[s.Name] = s
		}
	}
	taken := WebPortOwner(c.View())
	out := append([]api.HTTPRoute{}, consoleRoute(c, certs)...)
	for _, of := range control.EachServer(table) {
		r := of.Route
		s, ok := v.Services.Get(of.Server.Service)
		if !ok {
			continue
		}
		one := api.HTTPRoute{Service: s.Spec.Name, Name: r.Name, Rule: r.Rule, Priority: r.Priority, HTTP: r.Plain, HTTPS: r.Secure}
		one.Tasks, one.Port = servingTasks(v, s)
		if of.Server.Port != 0 {
			one.Port = of.Server.Port
		}
		for _, host := range r.Hosts() {
			if s, ok := certs[host]; ok && r.Secure {
				one.Certificates = append(one.Certificates, certificateOf(host, s))
			}
		}
		switch {
		case taken != nil:
			one.Problem = "not served: " + api.OwnRouter(taken.Spec.Name, taken.WebPorts()[0])
		case one.Tasks == 0 && s.Wake() == nil:
			one.Problem = "no task serves"
		default:
			one.Problem = hidden(v, table, r)
		}
		out = append(out, one)
	}
	for _, p := range problems {
		if _, ok := v.Services.One(store.ByName, p.Service); !ok {
			continue
		}
		out = append(out, api.HTTPRoute{Service: p.Service, Name: p.Label, Problem: p.Text})
	}
	slices.SortStableFunc(out, func(a, b api.HTTPRoute) int {
		return cmp.Or(strings.Compare(a.Service, b.Service), -cmp.Compare(a.Priority, b.Priority))
	})
	return out
}

// servingTasks returns how many tasks serve, and the only port that their image exposes; 0 if that
// is not known.
func servingTasks(v *store.View, s *api.Service) (n int, port uint16) {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning && !t.Unhealthy && t.OneOff == nil {
			n++
			port = cmp.Or(t.Exposed, port)
		}
	}
	return n, port
}

// WebPortOwner returns a service that publishes port 80 or 443; nil if there is none.
func WebPortOwner(v *store.View) *api.Service {
	for s := range v.Services.All() {
		if len(s.WebPorts()) > 0 {
			return s
		}
	}
	return nil
}

// HTTPRoot returns the root of the certificates that the cluster issues for routes, in PEM.
func HTTPRoot(ctx context.Context, c *control.Control) (string, error) {
	if c.Certificates == nil {
		return "", errdefs.ErrUnavailable.WithMessage("this manager issues no certificates")
	}
	return c.Certificates.Root(ctx)
}
