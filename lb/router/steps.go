package router

import (
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/lb/route"
)

// step is a middleware. It either modifies the request, or sends a response itself and returns true.
type step func(x *exchange) (answered bool)

// steps builds the middleware chain of a route. mayAsk reports whether the route may use an authentication
// server at an IP address. limit returns the rate limiter for the middleware with the given name.
func steps(r *route.Route, mayAsk func(*route.ForwardAuth, netip.Addr) bool, limit func(name string, l route.RateLimit) *limiter) []step {
	var out []step
	beforeLogin := r.BeforeLogin() // Each of these middlewares becomes one step.
	for i, m := range r.Middleware {
		later := r.Middleware[i+1:]
		switch {
		case len(m.StripPrefix) > 0:
			out = append(out, stripPrefix(m.StripPrefix))
		case len(m.StripRegex) > 0:
			out = append(out, stripRegex(m.StripRegex))
		case m.AddPrefix != "":
			out = append(out, addPrefix(m.AddPrefix))
		case m.RewritePath != nil:
			out = append(out, rewritePath(*m.RewritePath))
		case m.RedirectScheme != nil:
			out = append(out, redirectScheme(*m.RedirectScheme))
		case m.RedirectRegex != nil:
			out = append(out, redirectRegex(*m.RedirectRegex))
		case m.Headers != nil:
			if m.Headers.CORS != nil {
				out = append(out, cors(*m.Headers.CORS))
			}
			out = append(out, headers(*m.Headers))
		case m.Compress != nil:
			out = append(out, compress(*m.Compress))
		case m.BasicAuth != nil:
			out = append(out, preflights(basicAuth(*m.BasicAuth), later, anyScript()))
		case m.ForwardAuth != nil:
			outside := newOutside(m.ForwardAuth, func(a netip.Addr) bool { return mayAsk(m.ForwardAuth, a) })
			out = append(out, preflights(forwardAuth(m.ForwardAuth, outside), later, nil))
		case m.RateLimit != nil:
			out = append(out, limit(m.Name, *m.RateLimit).step)
		case m.AllowFrom != nil:
			out = append(out, allowFrom(*m.AllowFrom))
		case len(m.RefuseEscapes) > 0:
			out = append(out, refuseEscapes(m.RefuseEscapes))
		case m.DetectType:
			out = append(out, func(x *exchange) bool { x.detectType = true; return false })
		case m.MaxBody > 0:
			out = append(out, maxBody(m.MaxBody))
		}
	}
	if r.Login != nil {
		out = slices.Insert(out, beforeLogin, requireLogin(r.Login))
	}
	return out
}

// address returns the URL that the client requested, with the given scheme and host.
func (x *exchange) address(scheme, host string) string {
	return scheme + "://" + host + x.r.URL.RequestURI()
}

func (x *exchange) redirect(to string, permanent bool) bool {
	status := http.StatusFound
	switch get := x.r.Method == http.MethodGet || x.r.Method == http.MethodHead; {
	case permanent && get:
		status = http.StatusMovedPermanently
	case permanent:
		status = http.StatusPermanentRedirect // With this status, the client keeps the request's method and body.
	case !get:
		status = http.StatusTemporaryRedirect
	}
	x.Header().Set("Location", to)
	x.WriteHeader(status)
	return true
}

func redirectScheme(to route.RedirectScheme) step {
	port := to.Port
	if to.Scheme == "https" && port == "443" || to.Scheme == "http" && port == "80" {
		port = ""
	}
	return func(x *exchange) bool {
		if x.client.proto[0] == to.Scheme {
			return false
		}
		host := hostOf(x.r.Host)
		if port != "" {
			host += ":" + port
		}
		return x.redirect(x.address(to.Scheme, host), to.Permanent)
	}
}

func redirectRegex(to route.RedirectRegex) step {
	re, err := regexp.Compile(to.Regex)
	if err != nil { // route.Compile reports the invalid regular expression.
		return func(*exchange) bool { return false }
	}
	return func(x *exchange) bool {
		old := x.address(x.client.proto[0], x.r.Host)
		if !re.MatchString(old) {
			return false
		}
		next := re.ReplaceAllString(old, to.Replacement)
		return next != old && x.redirect(next, to.Permanent)
	}
}

// withoutControls replaces a control character with a space. HTTP headers cannot contain control characters,
// such as the line breaks in a long label value.
func withoutControls(c rune) rune {
	if c < ' ' || c == 0x7f {
		return ' '
	}
	return c
}

const sts = "Strict-Transport-Security"

func headers(h route.Headers) step {
	set := func(to http.Header, values map[string]string) {
		for k, v := range values {
			if k = http.CanonicalHeaderKey(k); v == "" {
				delete(to, k)
			} else {
				to[k] = []string{strings.Map(withoutControls, v)}
			}
		}
	}
	return func(x *exchange) bool {
		set(x.r.Header, h.Request)
		if host := x.r.Header["Host"]; len(host) > 0 { // net/http does not treat Host as an ordinary header.
			x.host = host[0]
			delete(x.r.Header, "Host")
		}
		if len(h.Response) > 0 {
			x.hooks = append(x.hooks, func(_ int, to http.Header) {
				if x.isHeldByLogin {
					return
				}
				set(to, h.Response)
				if !x.client.secure && !h.ForceSTS && h.Response[sts] != "" {
					delete(to, sts) // RFC 6797, section 7.2, forbids the HSTS header over plain HTTP.
				}
			})
		}
		return false
	}
}

// noIndex asks search engines to leave out every response of a preview environment. It must be the first step, so that it
// covers the responses of other steps, and no middleware can remove the header.
func noIndex(x *exchange) bool {
	x.hooks = append(x.hooks, func(_ int, h http.Header) { h.Add("X-Robots-Tag", "noindex") })
	return false
}

func allowFrom(a route.AllowFrom) step {
	return func(x *exchange) bool {
		from, err := netip.ParseAddr(x.key(a.By))
		if err == nil && slices.ContainsFunc(a.Ranges, func(p netip.Prefix) bool { return p.Contains(from.Unmap()) }) {
			return false
		}
		if a.Status == 0 {
			x.refuse(http.StatusForbidden, "Your IP address is not allowed to access this site.")
		} else {
			x.refuse(a.Status, http.StatusText(a.Status)+".")
		}
		return true
	}
}

// key returns the value that identifies the client of a request, such as its IP address or a header value. It
// returns "" if the request does not contain that value.
func (x *exchange) key(by route.ClientKey) string {
	switch {
	case strings.EqualFold(by.Header, "Host"):
		return hostOf(x.r.Host)
	case by.Header != "":
		return x.r.Header.Get(by.Header)
	case by.Depth > 0:
		all := strings.Split(strings.Join(x.xff, ","), ",")
		if by.Depth > len(all) {
			return ""
		}
		return strings.TrimSpace(all[len(all)-by.Depth])
	}
	return x.client.text
}

func maxBody(most int64) step {
	return func(x *exchange) bool {
		if x.r.ContentLength > most {
			x.refuse(http.StatusRequestEntityTooLarge, "The request is too large.")
			return true
		}
		if x.r.ContentLength != 0 {
			x.r.Body = http.MaxBytesReader(x.ResponseWriter, x.r.Body, most)
		}
		return false
	}
}
