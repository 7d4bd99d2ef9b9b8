package route

import (
	"regexp"
	"slices"
)

// Ports returns the sorted ports on which the tasks of a service must accept connections so that the routes
// serve. Port 0 stands for the only port that the image exposes.
func (t *Table) Ports(serviceID string) (ports []uint16) {
	for _, r := range t.routes {
		for _, s := range r.Servers() {
			if s.Service == serviceID && !r.OnlyRedirects() {
				ports = append(ports, s.Port)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// OwnPorts is like Table.Ports for a service on its own. It leaves out routes that need the labels of other services.
func OwnPorts(labels map[string]string, name string) []uint16 {
	if !Routed(labels) {
		return nil
	}
	t, _ := Compile([]Service{{ID: name, Name: name, Labels: labels}})
	return t.Ports(name)
}

// OnlyRedirects reports whether the route's middlewares answer its requests with a redirect, so that no task
// has to listen. Users of Traefik give such routes an arbitrary port.
func (r *Route) OnlyRedirects() bool {
	return r.noTasks || slices.ContainsFunc(r.Middleware, func(m Middleware) bool {
		if to := m.RedirectScheme; to != nil {
			return to.Scheme == "https" && !r.Secure || to.Scheme == "http" && !r.Plain
		}
		return m.RedirectRegex != nil && r.redirectedBy(m.RedirectRegex)
	})
}

// redirectedBy reports whether a regular expression redirects an arbitrary path at each of the route's hosts.
// For a route without host names this cannot be tested, and is assumed.
func (r *Route) redirectedBy(to *RedirectRegex) bool {
	re, err := regexp.Compile(to.Regex)
	if err != nil {
		return false
	}
	for _, host := range r.names {
		redirects := func(scheme string) bool {
			url := scheme + "://" + host + "/any/path"
			return re.ReplaceAllString(url, to.Replacement) != url
		}
		if r.Secure && !redirects("https") || !r.Secure && !redirects("http") {
			return false
		}
	}
	return true
}
