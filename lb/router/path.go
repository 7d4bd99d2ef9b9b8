package router

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/lb/route"
)

// findRoute returns the route that matches a request, or nil if no route matches.
//
// Tasks normally receive the path as the client sent it, because an encoded slash can be part of a name and
// an empty segment can be part of a URL. But some applications decode encoded slashes and ignore empty
// segments. If the path normalized in that way matches a different route, which may have different
// middlewares, the task receives the normalized path. "." and ".." segments are always resolved.
func findRoute(t *table, r *http.Request, secure bool) *route.Route {
	if p := r.URL.Path; p == "" || p == "*" || p[0] == '/' && !strings.Contains(p, "//") && !strings.Contains(p, "/.") {
		return t.Find(r, secure)
	}
	if was := r.URL.EscapedPath(); withoutDots(was) != was {
		setPath(r, withoutDots(was))
	}
	found := t.Find(r, secure)
	simple := path.Clean(r.URL.Path)
	if last := path.Base("x" + r.URL.Path[strings.LastIndexByte(r.URL.Path, '/')+1:]); simple != "/" && (last == "x" || last == "x." || last == "x..") {
		simple += "/"
	}
	if simple == r.URL.Path {
		return found
	}
	other := r.WithContext(r.Context()) // WithContext makes a shallow copy of the request.
	setPath(other, (&url.URL{Path: simple}).EscapedPath())
	if by := t.Find(other, secure); by != found || decidesByPath(found) && strings.Contains(r.URL.EscapedPath(), "//") {
		r.URL, r.RequestURI = other.URL, ""
		return by
	}
	return found
}

// decidesByPath reports whether the route uses forward authentication. The authentication server receives the
// request path and may apply path-based rules.
func decidesByPath(r *route.Route) bool {
	return r != nil && slices.ContainsFunc(r.Middleware, func(m route.Middleware) bool { return m.ForwardAuth != nil })
}

// withoutDots resolves "." and ".." segments in an escaped path (RFC 3986, 5.2.4). It also collapses leading
// slashes, because in a redirect //x would refer to another host.
func withoutDots(escaped string) string {
	var kept []string
	parts := strings.Split(strings.TrimPrefix(escaped, "/"), "/")
	for i, part := range parts {
		name := part
		if len(part) <= len("%2e%2e") {
			name = strings.ReplaceAll(strings.ToLower(part), "%2e", ".")
		}
		if name != "." && name != ".." {
			kept = append(kept, part)
			continue
		}
		if name == ".." && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		}
		if i == len(parts)-1 {
			kept = append(kept, "")
		}
	}
	return oneSlash(strings.Join(kept, "/"))
}

// oneSlash makes a path begin with exactly one slash.
func oneSlash(p string) string { return "/" + strings.TrimLeft(p, "/") }

// setPath replaces the request path that the task will receive. The new path must already be escaped.
func setPath(r *http.Request, escaped string) {
	u := *r.URL
	u.Path, u.RawPath = escaped, ""
	if plain, err := url.PathUnescape(escaped); err == nil {
		u.Path, u.RawPath = plain, escaped // URL.EscapedPath returns RawPath unchanged.
	}
	r.URL, r.RequestURI = &u, ""
}
