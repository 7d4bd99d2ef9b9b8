package routeapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// An invalid shoal.http label is refused. An invalid Traefik label only causes a warning, because the user's
// own Traefik may read it and may support more options.

// Normalize is like specs.Normalize. It also marks the service so that the built-in reverse proxy reads its
// Traefik labels, unless Traefik itself runs in the cluster, and gives it a domain if it asks for one. old is the
// existing service, or nil for a new service.
func Normalize(v *store.View, in swarm.ServiceSpec, old *api.Service) swarm.ServiceSpec {
	s := specs.Normalize(in)
	setAutoDomain(v, &s, old)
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

// marked reports whether the built-in reverse proxy uses the Traefik labels of a service.
func marked(s *api.Service) bool {
	return s != nil && s.Spec.Labels[api.HTTPLabel] == api.HTTPTraefik
}

// WithoutMark returns a service's spec as the user wrote it, without the marker label that enables Traefik
// labels. Normalize adds the marker again as long as the cluster reads Traefik labels.
func WithoutMark(v *store.View, s *api.Service, spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.Labels[api.HTTPLabel] == api.HTTPTraefik && !s.WroteTraefik && readsTraefik(v) {
		spec.Labels = maps.Clone(spec.Labels)
		delete(spec.Labels, api.HTTPLabel)
	}
	return spec
}

// readsTraefik reports whether the cluster creates routes from the Traefik labels of services.
func readsTraefik(v *store.View) bool {
	cl := v.Cluster()
	if cl == nil {
		return false
	}
	if on, err := parse.Bool(cl.Spec.Labels[control.TraefikLabels]); err == nil {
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
	if _, isSet := labels[api.PrivatePreviewLabel]; isSet {
		return control.Invalid("label %s: only the managers set this label: for a login, use %s=true", api.PrivatePreviewLabel, api.LoginLabel)
	}
	_, problems := route.Compile([]route.Service{{ID: s.Name, Name: s.Name, Labels: labels}})
	for _, p := range problems {
		if refused(p) {
			return control.Invalid("%s", p)
		}
	}
	if labels[api.HTTPLabel] != "" && onHostNetwork(s) {
		return control.Invalid("label %s=%s: the service uses its nodes' own network, which HTTP routes cannot reach: "+
			"remove the label or the network", api.HTTPLabel, labels[api.HTTPLabel])
	}
	if labels[api.HTTPLabel] != "" && api.Job(s.Mode) {
		return control.Invalid("label %s=%s: the service is a job, which exits and does not serve requests: remove the label", api.HTTPLabel, labels[api.HTTPLabel])
	}
	return nil
}

func refused(p route.Problem) bool {
	return !p.Ignored && (p.Label == api.HTTPLabel || strings.HasPrefix(p.Label, api.HTTPLabel+"."))
}

// shadowedRouteMessage returns a message if another service or the console gets all requests that match a route, and otherwise "".
func shadowedRouteMessage(v *store.View, t *route.Table, r *route.Route) string {
	if host := consoleOf(v); host != "" && r.Names(host) {
		return fmt.Sprintf("no request for %s reaches this route: the console of this swarm uses that domain", host)
	}
	by := t.Hiding(r)
	if by == nil {
		return ""
	}
	name := by.Service
	if s, ok := v.Services.Get(by.Service); ok {
		name = s.Spec.Name
	}
	return fmt.Sprintf("no request reaches this route: service %s gets all of them, because its route %s has priority %d and "+
		"this route has priority %d", name, by.Rule, by.Priority, r.Priority)
}

// mayClash reports whether a service's routes may conflict with those of another service or of the console.
// Only then is it necessary to compile the routes of all services.
func mayClash(c *control.Control, v *store.View, s *api.Service) bool {
	own, _ := route.Compile([]route.Service{control.RouteService(s)})
	host := consoleOf(v)
	return host != "" && own.Naming(host) != nil || c.ClaimedByOthers(v, s, own.Claims())
}

func onHostNetwork(s *swarm.ServiceSpec) bool { return len(api.PredefinedOf(&s.TaskTemplate)) > 0 }

// firstRouted returns a service that has the label api.HTTPLabel and is not exceptID, or nil if there is
// none. It chooses by name, so that a dry run reports the same service as the real request, although new
// services get different IDs.
func firstRouted(v *store.View, exceptID string) (first *api.Service) {
	for s := range v.Services.All() {
		host := s.Spec.Labels[api.HTTPLabel]
		if s.ID != exceptID && host != "" && host != api.HTTPTraefik && (first == nil || s.Spec.Name < first.Spec.Name) {
			first = s
		}
	}
	return first
}

// CheckFree refuses routes and published ports that would take requests away from the service that currently
// gets them.
func CheckFree(c *control.Control, v *store.View, s, old *api.Service) error {
	if len(s.WebPorts()) > 0 && (old == nil || len(old.WebPorts()) == 0) {
		if host := consoleOf(v); host != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(
				fmt.Sprintf(
					"ports 80 and 443 serve the console of this swarm, %s: publish another port, or turn the console off first (shoal swarm update --ui \"\")",
					host,
				),
			)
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
	return checkConsoleConflict(v, s, table)
}
