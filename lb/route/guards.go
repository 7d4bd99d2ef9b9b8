package route

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// AccessLabels returns the labels under shoal.http that decide which clients may use a service's routes.
func AccessLabels() []string {
	return append(api.HTTPGuardLabels(), api.StripAuthLabel)
}

// Guards returns the names of everything in a service's labels that may restrict access to its routes: the access
// labels that are set, and the middlewares of its Traefik routers. A middleware is left out only if these labels define
// it with a type that restricts nothing.
func Guards(labels map[string]string) (names []string) {
	for _, name := range AccessLabels() {
		if _, isSet := labels[name]; isSet && (name != api.LoginLabel || api.AsksForLogin(labels)) {
			names = append(names, name)
		}
	}
	all := traefikLabels(labels)
	defined := all.below("http.middlewares")
	for _, router := range all.below("http.routers") {
		for _, used := range splitList(router["middlewares"].value) {
			name, _, _ := strings.Cut(lower(used), "@")
			if mayProtect(defined[name]) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mayProtect reports whether a middleware with these labels may restrict access. It may if another service defines it.
func mayProtect(middleware section) bool {
	for key := range middleware {
		name, _, _ := strings.Cut(key, ".")
		if k, isKnown := kinds()[name]; !isKnown || k.protects {
			return true
		}
	}
	return len(middleware) == 0
}

// Guarded is a port of a service's tasks that a route protects with a login or a list of allowed addresses.
type Guarded struct {
	Server
	Route *Route
}

// Guarded returns the protected ports of all routes.
func (t *Table) Guarded() (all []Guarded) {
	isGuard := func(m Middleware) bool { return m.BasicAuth != nil || m.ForwardAuth != nil || m.AllowFrom != nil }
	for _, r := range t.routes {
		if r.OnlyRedirects() || r.Login == nil && !slices.ContainsFunc(r.Middleware, isGuard) {
			continue
		}
		for _, server := range r.Servers() {
			all = append(all, Guarded{Server: server, Route: r})
		}
	}
	return all
}

// Bypasses returns the ports of a spec that let every client reach the protected port without the route. A port that
// names its IP address is open on purpose, and does not count. A route without a port uses the only port that the image
// exposes, which may be any of the published ports.
func (g Guarded) Bypasses(spec *swarm.ServiceSpec) (ports []swarm.PortConfig) {
	for _, p := range UnboundTCPPorts(spec) {
		if g.Port == 0 || p.TargetPort == uint32(g.Port) {
			ports = append(ports, p)
		}
	}
	return ports
}

// UnboundTCPPorts returns the TCP ports that a spec publishes without naming an IP address.
func UnboundTCPPorts(spec *swarm.ServiceSpec) (ports []swarm.PortConfig) {
	hostIPs := api.HostIPsOf(spec.Labels)
	for _, p := range api.PortsOf(spec) {
		if p.Protocol == swarm.PortConfigProtocolTCP && !hostIPs.Covers(p) {
			ports = append(ports, p)
		}
	}
	return ports
}
