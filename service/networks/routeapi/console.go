package routeapi

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// The web console needs a domain that no service uses: see api.Cluster.Console.

// CheckConsole refuses a new domain for the console if a service already has a route for that domain, or if
// no node can serve it. It also refuses to remove a domain that is still needed.
func CheckConsole(c *control.Control, v *store.View, was, is *swarm.Spec) error {
	if err := checkConsoleUsers(v, was, is); err != nil {
		return err
	}
	host := is.Labels[api.ConsoleLabel]
	if host == "" || host == was.Labels[api.ConsoleLabel] {
		return nil
	}
	if s := WebPortOwner(v); s != nil {
		return errdefs.ErrFailedPrecondition.WithMessage(
			fmt.Sprintf("--ui %s: nodes serve the console on port 443, and %s", host, api.OwnRouter(s.Spec.Name, s.WebPorts()[0])),
		)
	}
	table, _ := c.CompileRoutes(v)
	if r := table.Naming(host); r != nil {
		name := r.By()
		if s, ok := v.Services.Get(name); ok {
			name = s.Spec.Name
		}
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("--ui %s: service %s already has a route for this domain (%s): "+
			"the console needs its own domain", host, name, r.Label()))
	}
	return nil
}

// checkConsoleConflict refuses a service's routes if they use the domain of the console.
func checkConsoleConflict(v *store.View, s *api.Service, t *route.Table) error {
	host := consoleOf(v)
	if host == "" {
		return nil
	}
	if r := t.Naming(host); r != nil && r.By() == s.ID {
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("label %s: the console of this swarm already uses the domain %s: "+
			"choose another domain for service %s, or for the console (shoal swarm update --ui)", r.Label(), host, s.Spec.Name))
	}
	return nil
}

func consoleOf(v *store.View) string {
	if cl := v.Cluster(); cl != nil {
		return cl.Console()
	}
	return ""
}

// consoleRoute returns the console's entry in the list of routes.
func consoleRoute(c *control.Control, certs map[string]acme.Status) []api.HTTPRoute {
	host := consoleOf(c.View())
	if host == "" {
		return nil
	}
	one := api.HTTPRoute{Service: api.ConsoleRoute, Name: api.ConsoleRoute, Rule: "Host(`" + host + "`)", HTTPS: true}
	if cluster := c.View().Cluster(); cluster.ServesAPIOnConsole() {
		_, one.APIPin, _ = ca.PinnedKey(cluster.RootCA.Key.Reveal()) // A client that asks for this key gets the error.
	}
	if s, ok := certs[host]; ok {
		one.Certificates = []api.RouteCertificate{certificateOf(host, s)}
	}
	if taken := WebPortOwner(c.View()); taken != nil {
		one.Problem = "not served: " + api.OwnRouter(taken.Spec.Name, taken.WebPorts()[0])
	}
	return []api.HTTPRoute{one}
}

func certificateOf(host string, s acme.Status) api.RouteCertificate {
	return api.RouteCertificate{
		Host: host, Source: string(s.Source), Until: s.Until, Problem: s.Problem, Wildcard: s.Wildcard, DNS: s.DNS,
	}
}
