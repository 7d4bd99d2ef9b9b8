package control

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// routePermissions checks that the caller is allowed to cause the effects that a service change has on all
// HTTP routes.
type routePermissions struct {
	*Control
	view          *store.View
	old, service  *api.Service
	before, after served
	mine          map[string]bool // whether the caller may update a service, by service ID
}

func (p *routePermissions) owns(id string) bool {
	is, known := p.mine[id]
	if !known {
		s, ok := p.view.Services.Get(id)
		is = ok && p.rights.May(access.Update, access.Services, orchestrator.StackOf(p.view, s.Spec.Labels))
		p.mine[id] = is
	}
	return is
}

func (p *routePermissions) name(id string) string {
	if s, ok := p.view.Services.Get(id); ok {
		return s.Spec.Name
	}
	return id
}

// own returns the routes that the service's labels define, including incomplete routes. Their hosts must be
// checked now, because the later change that completes such a route is not checked against them.
func (p *routePermissions) own() []*route.Route {
	return slices.DeleteFunc(slices.Concat(p.after.Routes(), p.after.Waiting()), func(r *route.Route) bool { return r.By() != p.service.ID })
}

// hosts rejects routes for hosts that another stack already has routes for, because a route with a longer
// path would take over that stack's requests.
func (p *routePermissions) hosts() error {
	own := p.own()
	for _, r := range slices.Concat(p.after.Routes(), p.after.Waiting()) {
		if p.owns(r.By()) && p.mayRouteTo(r.Service) || r.SendsAllToHTTPS() || !slices.ContainsFunc(own, r.Overlaps) {
			continue
		}
		if p.isLeftToBranch(r, own) {
			continue
		}
		of := r.Service
		if p.mayRouteTo(of) {
			of = r.By()
		}
		if err := p.MayNot("give service %s routes for a host that service %s already serves: %s", p.service.Spec.Name, p.name(of), r.Rule); err != nil {
			return err
		}
	}
	return nil
}

// isLeftToBranch reports whether the preview of a branch takes only its own domains from a wildcard route of its original stack.
func (p *routePermissions) isLeftToBranch(other *route.Route, own []*route.Route) bool {
	s, ok := p.view.Services.Get(other.By())
	if !ok || p.caller.Means != access.Branch {
		return false
	}
	original := p.view.Stack(p.caller.ID).PreviewOf
	name := strings.TrimPrefix(p.caller.ID, api.PreviewStack(original, ""))
	takesMore := func(r *route.Route) bool { return r.Overlaps(other) && !r.OnlyBelow(name) }
	return s.Spec.Labels[api.StackLabel] == original && !slices.ContainsFunc(own, takesMore)
}

// anyHost rejects routes that match every host, because they would receive requests for hosts that other
// stacks add later.
func (p *routePermissions) anyHost() error {
	for _, r := range p.own() {
		if !r.AnyHost() {
			continue
		}
		if err := p.MayNot("give service %s a route for all hosts, because some hosts belong to other stacks: %s. "+
			"List the route's hosts, as in Host(`app.example.com`)", p.service.Spec.Name, r.Rule); err != nil {
			return err
		}
	}
	return nil
}

// mayRouteTo reports whether the caller may route requests to a service.
func (p *routePermissions) mayRouteTo(id string) bool {
	return p.owns(id) || p.rights.For(access.Services, orchestrator.StackOf(p.view, p.service.Spec.Labels)).Allows(access.UseAuthServer(p.name(id)))
}

// targets rejects routes to services of other stacks, because such routes would bypass those services'
// authentication.
func (p *routePermissions) targets() error {
	refuse := func(id, label string) error {
		name := p.name(id)
		return p.MayNot("route requests to service %s, which belongs to another stack (%s): name a service of the same stack; "+
			"if the target is an authentication server, an administrator can allow it with --allow %s",
			name, label, access.UseAuthServer(name))
	}
	for _, r := range p.after.Routes() {
		if r.By() != p.service.ID || p.mayRouteTo(r.Service) {
			continue
		}
		if err := refuse(r.Service, "router "+r.Name); err != nil {
			return err
		}
	}
	for _, problem := range p.after.problems {
		var err error
		switch {
		case problem.Service != p.service.Spec.Name || problem.Withheld == "":
		case problem.Named:
			err = refuse(problem.Withheld, "label "+problem.Label)
		case p.isNew(problem):
			err = p.MayNot("make this change to service %s, because the service would lose a route: %s", p.service.Spec.Name, problem)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isNew reports whether a routing label that has not changed has a problem only because a different caller
// now deploys the service. Problems with newly added labels do not count, because the object that a new label
// refers to may not exist yet: a stack's services are created one at a time.
func (p *routePermissions) isNew(problem route.Problem) bool {
	return p.old != nil && p.old.Spec.Labels[problem.Label] == p.service.Spec.Labels[problem.Label] &&
		!slices.ContainsFunc(p.before.problems, func(o route.Problem) bool { return o.Service == problem.Service && o.Label == problem.Label })
}

// authServers rejects routes that use another stack's service for forward authentication. Whoever sets the
// authentication URL could read that service's responses for any path that it serves.
func (p *routePermissions) authServers() error {
	for _, r := range p.own() {
		for _, m := range r.Middleware {
			if m.ForwardAuth == nil {
				continue
			}
			server := p.after.names.Server(r, m.ForwardAuth)
			name := server.Withheld
			switch {
			case server.ID != "" && !p.owns(server.ID):
				name = p.name(server.ID)
			// a service with that name may still be created in the same stack
			case name == "", !server.Named && !p.usedAuthServer(r, m.ForwardAuth.Address):
				continue
			}
			if err := p.mayRunWith(p.view, p.service, access.UseAuthServer(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// usedAuthServer reports whether a route already used the authentication server at this URL before the change.
func (p *routePermissions) usedAuthServer(r *route.Route, address string) bool {
	return slices.ContainsFunc(p.before.Routes(), func(was *route.Route) bool {
		return was.By() == r.By() && was.Name == r.Name && was.Rule == r.Rule && slices.ContainsFunc(was.Middleware, func(m route.Middleware) bool {
			return m.ForwardAuth != nil && m.ForwardAuth.Address == address && p.before.names.Server(was, m.ForwardAuth).ID != ""
		})
	})
}

// keepsOthers rejects a change that removes or alters routes that other stacks define. Routes that depend on
// definitions in the caller's own services are exempt, because the caller may change those definitions.
func (p *routePermissions) keepsOthers() error {
	type key struct{ by, name, rule string }
	after := map[key]*route.Route{}
	for _, r := range p.after.Routes() {
		after[key{r.By(), r.Name, r.Rule}] = r
	}
	for _, was := range p.before.Routes() {
		if p.owns(was.By()) {
			continue
		}
		is := after[key{was.By(), was.Name, was.Rule}]
		if is != nil && was.Same(is) && p.sameServers(was, is) {
			continue
		}
		if slices.ContainsFunc(was.Needs(), p.owns) && !p.withheld(was, is) {
			continue
		}
		if err := p.MayNot("make this change to service %s, because it would remove or change a route of service %s, %s: "+
			"in that route, use names that begin with their stack's name, or let an administrator deploy the change",
			p.service.Spec.Name, p.name(was.By()), was.Rule); err != nil {
			return err
		}
	}
	return nil
}

// sameServers reports whether two versions of a route use the same authentication servers. It ignores a
// server that was missing before the change, and a server of the caller's that the change removed.
func (p *routePermissions) sameServers(was, is *route.Route) bool {
	for i, m := range was.Middleware {
		if m.ForwardAuth == nil {
			continue
		}
		a, b := p.before.names.Server(was, m.ForwardAuth), p.after.names.Server(is, is.Middleware[i].ForwardAuth)
		if a.ID != "" && a.ID != b.ID && (b != route.AuthServer{} || !p.owns(a.ID)) {
			return false
		}
	}
	return true
}

// withheld reports whether an update makes another stack's HTTP route lose access to a shared routing
// definition, such as a middleware, although the updated service still has that definition.
func (p *routePermissions) withheld(was, is *route.Route) bool {
	if is != nil {
		return was.Same(is) // the route is otherwise unchanged, so it has lost its authentication server
	}
	by := p.name(was.By())
	return slices.ContainsFunc(p.after.problems, func(problem route.Problem) bool {
		return problem.Service == by && problem.Withheld == p.service.ID
	})
}
