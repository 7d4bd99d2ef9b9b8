// Package routeapi shows and checks the HTTP routes of services.
package routeapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// HTTPRoutes returns the routes of all services, sorted by service. It includes routes that are not served
// because of a problem.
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
		case s.Maintenance != nil && !r.OnlyRedirects():
			one.Maintenance = s.Maintenance
		case one.Tasks == 0 && s.Wake() == nil:
			one.Problem = "no task serves"
		default:
			one.Problem = shadowedRouteMessage(v, table, r)
			if status := Health(v, s).StatusOf(r.Name, one.Port); status != nil && one.Problem == "" && !r.OnlyRedirects() {
				one.Problem, one.Reason = status.Message, &status.Reason
			}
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

// servingTasks returns the number of tasks that serve requests, and the single port that their image exposes.
// The port is 0 if it is unknown.
func servingTasks(v *store.View, s *api.Service) (n int, port uint16) {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if node, _ := v.Nodes.Get(t.NodeID); node.HasLiveTask(t.ID) {
			t = t.ForNode()
		}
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

// HTTPRoot returns, in PEM format, the root CA certificate that the cluster uses to issue certificates for routes.
func HTTPRoot(ctx context.Context, c *control.Control) (string, error) {
	if c.Certificates == nil {
		return "", errdefs.ErrUnavailable.WithMessage("this manager does not issue certificates")
	}
	return c.Certificates.Root(ctx)
}

// Compiled holds the HTTP routes of all services in one immutable view of the store. It compiles the routes
// once, when the first service with routes is checked.
type Compiled struct {
	view *store.View
	all  func() compiled
}

type compiled struct {
	table    *route.Table
	problems map[string][]route.Problem // Keyed by service name.
	routes   map[string][]served        // Keyed by the ID of the service whose tasks handle the requests.
}

type served struct {
	*route.Route
	port uint16 // The port that the tasks listen on.
}

// Compile returns the HTTP routes of all services in a read-only snapshot of the store (View).
func Compile(c *control.Control, v *store.View) *Compiled {
	return &Compiled{view: v, all: sync.OnceValue(func() compiled {
		table, problems := c.CompileRoutes(v)
		out := compiled{table, map[string][]route.Problem{}, map[string][]served{}}
		for _, p := range problems {
			out.problems[p.Service] = append(out.problems[p.Service], p)
		}
		for _, of := range control.EachServer(table) {
			id := of.Server.Service
			out.routes[id] = append(out.routes[id], served{of.Route, of.Server.Port})
		}
		return out
	})}
}

// Warnings returns the problems of a service's HTTP routes, for its user.
func (r *Compiled) Warnings(s *api.Service) (out []api.Note) {
	for _, p := range r.problems(s) {
		out = append(out, api.Note{Text: p.String(), Code: api.ReasonRouteLabel, Label: p.Label})
	}
	return out
}

// problems returns the problems of a service's HTTP routes, including conflicts with the routes of other services.
func (r *Compiled) problems(s *api.Service) []route.Problem {
	if !api.RoutesHTTP(s.Spec.Labels) {
		return nil
	}
	all := r.all()
	out := append([]route.Problem{}, all.problems[s.Spec.Name]...)
	for _, one := range all.routes[s.ID] {
		if text := shadowedRouteMessage(r.view, all.table, one.Route); text != "" {
			out = append(out, route.Problem{Service: s.Spec.Name, Label: one.Label(), Text: text, Ignored: true})
		}
	}
	return out
}
