package router

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/lb/route"
)

// cors returns a middleware that sets the CORS headers of a route and responds to all preflight requests.
func cors(c route.CORS) step {
	var patterns []*regexp.Regexp
	for _, s := range c.OriginRegexes {
		if re, err := regexp.Compile(s); err == nil { // route.Compile already reports invalid patterns.
			patterns = append(patterns, re)
		}
	}
	anyone := slices.Contains(c.Origins, "*")
	// allowed returns the Access-Control-Allow-Origin value for an origin, or "" if the origin is not allowed.
	allowed := func(origin string) string {
		switch {
		case anyone && !c.Credentials:
			return "*"
		case anyone, slices.Contains(c.Origins, origin), slices.ContainsFunc(patterns, func(re *regexp.Regexp) bool { return re.MatchString(origin) }):
			return origin
		}
		return ""
	}
	// list sets a CORS header to a list of names. If credentials are allowed, browsers do not treat * as a
	// wildcard, so a list that contains * is replaced by the value that the function all returns.
	list := func(h http.Header, header string, names []string, all func() string) {
		value := strings.Join(names, ", ")
		if c.Credentials && slices.Contains(names, "*") {
			value = all()
		}
		if value != "" {
			h.Set(header, value)
		}
	}
	return func(x *exchange) bool {
		origin := x.r.Header.Get("Origin")
		common := func(h http.Header) {
			if !anyone || c.Credentials {
				h.Add("Vary", "Origin")
			}
			to := allowed(origin)
			if origin == "" || to == "" {
				return
			}
			h.Set("Access-Control-Allow-Origin", to)
			if c.Credentials {
				h.Set("Access-Control-Allow-Credentials", "true")
			}
		}
		if !isPreflight(x.r) {
			x.hooks = append(x.hooks, func(_ int, h http.Header) {
				common(h)
				list(h, "Access-Control-Expose-Headers", c.Expose, func() string {
					return strings.Join(slices.Sorted(maps.Keys(h)), ", ")
				})
			})
			return false
		}
		h := x.Header()
		common(h)
		list(h, "Access-Control-Allow-Methods", c.Methods, func() string { return x.r.Header.Get("Access-Control-Request-Method") })
		list(h, "Access-Control-Allow-Headers", c.Headers, func() string { return x.r.Header.Get("Access-Control-Request-Headers") })
		if c.MaxAge != 0 {
			h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge.Seconds())))
		}
		x.WriteHeader(http.StatusNoContent)
		return true
	}
}

// isPreflight reports whether a request is a CORS preflight request. Browsers never send passwords or cookies
// with those requests.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// preflights lets CORS preflight requests bypass an authentication middleware, which would refuse all of
// them. If the route has a later CORS middleware, that middleware responds to the preflight requests. If not,
// the fallback handler in the parameter otherwise responds. If there is no fallback handler either, the
// requests go to the authentication middleware. Preflight requests never reach a task.
func preflights(keep step, later []route.Middleware, otherwise step) step {
	if slices.ContainsFunc(later, func(m route.Middleware) bool { return m.Headers != nil && m.Headers.CORS != nil }) {
		otherwise = func(*exchange) bool { return false }
	}
	if otherwise == nil {
		return keep
	}
	return func(x *exchange) bool {
		if isPreflight(x.r) && x.r.Header.Get("Authorization") == "" {
			return otherwise(x)
		}
		return keep(x)
	}
}

// anyScript allows cross-origin requests from every site with an explicit Authorization header, but not with
// credentials that the browser has stored.
func anyScript() step {
	return cors(route.CORS{Origins: []string{"*"}, Methods: []string{"*"}, Headers: []string{"*", "Authorization"}})
}
