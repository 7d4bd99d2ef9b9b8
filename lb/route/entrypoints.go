package route

import (
	"fmt"
	"strings"
)

// entryPoint reports whether the name of a Traefik entry point usually refers to the HTTP port or the HTTPS
// port. It has to guess from the name, because the actual ports are in Traefik's static configuration, which
// shoal cannot see.
func entryPoint(name string) (plain, secure bool) {
	name = strings.Trim(strings.Map(func(c rune) rune {
		if c == '-' || c == '_' || c == ':' || c == ' ' {
			return -1
		}
		return c
	}, lower(name)), `"'`)
	switch name {
	case "web", "http", "80", "insecure", "webinsecure", "httpinsecure", "unsecure", "plain", "web80", "http80", "port80":
		return true, false
	case "websecure",
		"https",
		"443",
		"secure",
		"websecured",
		"secureweb",
		"httpsecure",
		"webhttps",
		"websec",
		"webs",
		"tls",
		"ssl",
		"webtls",
		"webssl",
		"web443",
		"https443",
		"port443",
		"http3",
		"h3":
		return false, true
	}
	return false, false
}

// readPorts determines whether a Traefik router serves HTTP, HTTPS or both. tls is true if the router has a
// TLS section, in which case it serves only HTTPS.
func readPorts(r *reader, tls bool, route *Route) {
	const key = "entrypoints"
	names := r.list(key)
	var unknown []string
	for _, name := range names {
		plain, secure := entryPoint(name)
		route.Plain, route.Secure = route.Plain || plain, route.Secure || secure
		if !plain && !secure {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		text := fmt.Sprintf("there is no entry point %s: there are web (HTTP, port 80) and websecure (HTTPS, port 443)", strings.Join(unknown, ", "))
		// Reject a router that has only unknown entry points, because such a router is often not meant to be public.
		r.add(key, route.Plain || route.Secure, "%s", text)
		return
	}
	if len(names) == 0 {
		route.Plain, route.Secure = true, true
	}
	if !tls {
		return
	}
	if !route.Secure {
		r.note(key, "a router with tls cannot use the entry point web: it is served on websecure (HTTPS), and HTTP clients are redirected there")
	}
	route.Plain, route.Secure = false, true
}
