package route

import (
	"net/http"
	"slices"
)

// matcher is a function that reports whether a router rule matches a request.
type matcher func(*http.Request) bool

// Table is the routing table of the built-in reverse proxy, with the routes of all services.
type Table struct {
	routes []*Route // sorted by precedence, highest first
	index  index
	hosts  map[string]Certificate
	// waiting holds the routes that are inactive because something that they refer to is missing, such as a
	// middleware that no service defines yet.
	waiting []*Route
}

// Compile returns the routing table for the given services. A service with a problem that is not marked
// Ignored gets no routes. If several services match the same requests, the first service by name gets those
// requests, and each of the services gets a problem that names the other. Their other routes still work. The
// order of the services argument does not matter.
func Compile(services []Service) (*Table, []Problem) { return NewCompiler().Compile(services) }

func newTable(routes, waiting []*Route) *Table {
	t := &Table{routes: routes, waiting: waiting, index: newIndex(routes), hosts: map[string]Certificate{}}
	for _, r := range routes {
		if !r.Secure {
			continue
		}
		for _, name := range r.names {
			// All routes of a host share one certificate, so a certificate that a label explicitly requests
			// takes precedence over the default.
			if old, ok := t.hosts[name]; !ok || old == (Certificate{}) {
				t.hosts[name] = r.Certificate
			}
		}
	}
	return t
}

// Hosts returns the host names that the route serves over HTTPS, as far as its rule lists them explicitly.
func (r *Route) Hosts() []string {
	if !r.Secure {
		return nil
	}
	return r.names
}

// Addresses returns the URLs that the route serves, as far as its rule lists hosts explicitly.
func (r *Route) Addresses() (out []string) {
	scheme := "http://"
	if r.Secure {
		scheme = "https://"
	}
	for _, name := range r.names {
		out = append(out, scheme+name)
	}
	return out
}

// Find returns the route for a request, or nil if no route matches. secure is true if the request arrived
// over TLS. The request's path must not contain ".." or "." segments.
func (t *Table) Find(r *http.Request, secure bool) *Route {
	i := t.index.find(t.routes, r, secure)
	if i == len(t.routes) || !secure && !t.routes[i].Plain {
		return nil
	}
	return t.routes[i]
}

// Names reports whether the route's rule explicitly lists the given host.
func (r *Route) Names(host string) bool { return slices.Contains(r.names, host) }

// Naming returns a route whose rule explicitly lists the given host, or nil if there is none. It also
// considers routes that are inactive because something that they refer to is missing.
func (t *Table) Naming(host string) *Route {
	for _, list := range [][]*Route{t.routes, t.waiting} {
		for _, r := range list {
			if r.Names(host) {
				return r
			}
		}
	}
	return nil
}

// Claims returns a canonical string for each request pattern that the routes match, including inactive
// routes. Two routes that match the same pattern yield the same string.
func (t *Table) Claims() (out []string) {
	for _, list := range [][]*Route{t.routes, t.waiting} {
		for _, r := range list {
			out = append(out, r.claims...)
		}
	}
	return out
}

// Redirects reports whether a plain HTTP request without a matching route should be redirected to HTTPS,
// because a route matches it there.
func (t *Table) Redirects(r *http.Request) bool { return t.Find(r, true) != nil }

// Routes returns all routes in order of precedence, highest first.
func (t *Table) Routes() []*Route { return t.routes }

// Hosts returns the host names for which the routes need TLS certificates. Some may be wildcards, such as
// *.example.com.
func (t *Table) Hosts() map[string]Certificate { return t.hosts }

// Waiting returns the routes that are not served because something that they refer to is missing and may
// still be defined later. Their hosts are reserved nevertheless.
func (t *Table) Waiting() []*Route { return t.waiting }
