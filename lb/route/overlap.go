package route

import (
	"reflect"
	"slices"
	"strings"
)

// Overlaps reports whether two routes may match requests for the same host.
func (r *Route) Overlaps(o *Route) bool {
	if r.keys == nil || o.keys == nil {
		return true
	}
	for _, a := range r.keys {
		for _, b := range o.keys {
			if a == b || within(a, b) || within(b, a) {
				return true
			}
		}
	}
	return false
}

// within reports whether a host, or a domain with a leading dot, lies within the given domain.
func within(host, domain string) bool {
	return strings.HasPrefix(domain, ".") && strings.HasSuffix(host, domain)
}

// OnlyBelow reports whether the route matches only domains that begin with a label, or their subdomains.
func (r *Route) OnlyBelow(label string) bool {
	return r.keys != nil && !slices.ContainsFunc(r.keys, func(k string) bool { return !strings.HasPrefix(strings.TrimPrefix(k, "."), label+".") })
}

// AnyHost reports whether the route may match any host, or any host in a whole top-level domain.
func (r *Route) AnyHost() bool {
	return r.keys == nil || slices.ContainsFunc(r.keys, func(k string) bool { return strings.LastIndexByte(k, '.') == 0 })
}

// SendsAllToHTTPS reports whether the route does nothing but redirect clients of any host to HTTPS. A route
// that serves a specific host is not considered to take requests away from such a route.
func (r *Route) SendsAllToHTTPS() bool {
	return r.keys == nil && !r.Secure && len(r.Middleware) > 0 && r.Middleware[0].RedirectScheme != nil && r.Middleware[0].RedirectScheme.Scheme == "https"
}

// Same reports whether two versions of a route handle requests in the same way.
func (r *Route) Same(o *Route) bool {
	if r == o {
		return true
	}
	if !slices.EqualFunc(r.Middleware, o.Middleware, Middleware.same) {
		return false
	}
	a, b := *r, *o
	for _, x := range []*Route{&a, &b} { // Clear the fields that are derived from other fields or that were already compared.
		x.rule, x.match, x.by, x.uses, x.Middleware = nil, nil, nil, nil, nil
	}
	return reflect.DeepEqual(a, b)
}
