package routeapi

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/route"
	"shoal/service/specs"
)

// A wrong label of shoal's own is refused. Those of Traefik are only warned of: the user's own
// Traefik may read them, and understand more.

// Normalize is specs.Normalize, and has the cluster's routers read labels for Traefik unless one
// runs here. old is the service that the spec is for; nil if it is new.
func Normalize(v *store.View, in swarm.ServiceSpec, old *api.Service) swarm.ServiceSpec {
	s := specs.Normalize(in)
	is := api.ForTraefik(s.Labels)
	switch now := s.Labels[api.HTTPLabel]; {
	case now == api.HTTPTraefik && !is:
		delete(s.Labels, api.HTTPLabel)
	case now != "" || !is || !readsTraefik(v) || api.RunsTraefik(&s):
	case marked(old), v.Ingress() != nil && WebPortOwner(v) == nil:
		s.Labels[api.HTTPLabel] = api.HTTPTraefik
	}
	return s
}

// marked reports whether the labels of a service for Traefik count.
func marked(s *api.Service) bool {
	return s != nil && s.Spec.Labels[api.HTTPLabel] == api.HTTPTraefik
}

// WithoutMark returns a spec of a service as its user wrote it, without the label that says that
// those for Traefik count. While the cluster reads these, Normalize adds it again.
func WithoutMark(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.Labels[api.HTTPLabel] == api.HTTPTraefik && !s.WroteTraefik && readsTraefik(v) {
		spec.Labels = maps.Clone(spec.Labels)
		delete(spec.Labels, api.HTTPLabel)
	}
	return spec
}

// readsTraefik reports whether the cluster gives services routes by their labels for Traefik.
func readsTraefik(v *store.View) bool {
	cl := v.Cluster()
	if cl == nil {
		return false
	}
	if on, err := strconv.ParseBool(cl.Spec.Labels[control.TraefikLabels]); err == nil {
		return on
	}
	return cl.TraefikLabels
}

// Validate validates the labels under shoal.http.
func Validate(s *swarm.ServiceSpec) error {
	labels := api.HTTPLabels(s.Labels)
	if labels == nil {
		return nil
	}
	_, problems := route.Compile([]route.Service{{ID: s.Name, Name: s.Name, Labels: labels}})
	for _, p := range problems {
		if refused(p) {
			return control.Invalid("%s", p)
		}
	}
	if labels[api.HTTPLabel] != "" && onHostNetwork(s) {
		return control.Invalid("label %s=%s: the service is on its nodes' own network, where no route leads: leave the label out, or the network", api.HTTPLabel, labels[api.HTTPLabel])
	}
	if labels[api.HTTPLabel] != "" && api.Job(s.Mode) {
		return control.Invalid("label %s=%s: the service is a job, which ends and answers no requests: leave the label out", api.HTTPLabel, labels[api.HTTPLabel])
	}
	return nil
}

func refused(p route.Problem) bool {
	return !p.Ignored && (p.Label == api.HTTPLabel || strings.HasPrefix(p.Label, api.HTTPLabel+"."))
}

// hidden says which service gets all requests for a route of another; "" if none does.
func hidden(v *store.View, t *route.Table, r *route.Route) string {
	if host := consoleOf(v); host != "" && r.Names(host) {
		return fmt.Sprintf("no request for %s gets here: the console of this swarm answers there", host)
	}
	by := t.Hiding(r)
	if by == nil {
		return ""
	}
	name := by.Service
	if s, ok := v.Services.Get(by.Service); ok {
		name = s.Spec.Name
	}
	return fmt.Sprintf("no request gets here: service %s answers all of them, as its route %s has priority %d, and this one %d", name, by.Rule, by.Priority, r.Priority)
}

// mayClash reports whether a service may claim the requests of another one, or of the console. Only then do the
// routes of all have to be compiled to know.
func mayClash(c *control.Control, v *store.View, s *api.Service) bool {
	own, _ := route.Compile([]route.Service{control.RouteService(s)})
	host := consoleOf(v)
	return host != "" && own.Naming(host) != nil || c.ClaimedByOthers(v, s, own.Claims())
}

func onHostNetwork(s *swarm.ServiceSpec) bool { return len(api.PredefinedOf(&s.TaskTemplate)) > 0 }

// firstRouted returns a service with the label api.HTTPLabel, other than the one of an ID; nil if there is none. It
// chooses by name, so that a dry run names the same service as the request, although new services get other IDs.
func firstRouted(v *store.View, exceptID string) (first *api.Service) {
	for s := range v.Services.All() {
		host := s.Spec.Labels[api.HTTPLabel]
		if s.ID != exceptID && host != "" && host != api.HTTPTraefik && (first == nil || s.Spec.Name < first.Spec.Name) {
			first = s
		}
	}
	return first
}

// CheckFree refuses routes and ports that would take requests away from a service that gets them
// now.
func CheckFree(c *control.Control, v *store.View, s, old *api.Service) error {
	if len(s.WebPorts()) > 0 && (old == nil || len(old.WebPorts()) == 0) {
		if host := consoleOf(v); host != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("ports 80 and 443 serve the console of this swarm, %s: publish another port, or turn the console off first (shoal swarm update --ui \"\")", host))
		}
		if o := firstRouted(v, s.ID); o != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"ports 80 and 443 serve the HTTP routes of this swarm, such as %s of service %s: publish another port, or remove the label %s from all services first",
				o.Spec.Labels[api.HTTPLabel], o.Spec.Name, api.HTTPLabel))
		}
	}
	labels := api.HTTPLabels(s.Spec.Labels)
	if labels[api.HTTPLabel] == "" || old != nil && maps.Equal(labels, api.HTTPLabels(old.Spec.Labels)) {
		return nil
	}
	if !mayClash(c, v, s) {
		return nil
	}
	all := slices.DeleteFunc(control.RoutedServices(v), func(o route.Service) bool { return o.ID == s.ID })
	c.Routing.Lock()
	defer c.Routing.Unlock()
	table, problems := c.Routes.Compile(append(all, control.RouteService(s)))
	for _, p := range problems {
		if p.Service == s.Spec.Name && p.Rival != "" {
			return errdefs.ErrAlreadyExists.WithMessage(p.String())
		}
	}
	return besideConsole(v, s, table)
}
