package route

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// router is a Traefik router that was parsed from labels. It may refer to Traefik services and middlewares
// that other services define.
type router struct {
	route  Route
	target string   // the name of the Traefik service; "" for the only Traefik service in the same labels
	chain  []string // the names of the router's middlewares
	// redirects is set if the router only redirects and has no backend service (noop@internal).
	redirects bool
	// service and middlewares are the names of the corresponding labels, for use in messages.
	service, middlewares string
}

// readRouter parses the labels under traefik.http.routers.NAME. It returns nil if they do not result in a route.
func readRouter(s *Service, p *parsed, name string, labels section) (rt *router) {
	r := read(labels)
	defer func() {
		for _, problem := range r.finish(false) {
			problem.router = true
			if !problem.Ignored {
				rt = nil // Drop the router, because the invalid setting might be what restricts access to it.
			}
			p.problems = append(p.problems, problem)
		}
	}()
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		// Treat a misspelling of these settings as an error, because without them the route might be unprotected.
		near := nearest.Word(key, []string{"middlewares", "tls.options"})
		if near != "" && near != key && len(key) > 4 {
			r.skip(key)
			r.fail(key, "there is no such setting; did you mean %s?", labels.label(near))
		}
	}
	r.skip("rule", "rulesyntax", "priority", "service", "middlewares", "entrypoints", "tls", "tls.certresolver", "tls.options")
	for key := range labels {
		top, _, _ := strings.Cut(key, ".")
		if top == "observability" || top == "respondingtimeouts" {
			r.skip(key)
		}
	}
	rt = &router{
		route:   Route{Service: s.ID, Name: name},
		service: labels.label("service"), middlewares: labels.label("middlewares"),
	}
	readPorts(r, readTLSSection(r, &rt.route), &rt.route)
	for _, m := range r.list("middlewares") {
		m, err := reference(m)
		if err != nil {
			r.fail("middlewares", "%v", err)
			return nil
		}
		rt.chain = append(rt.chain, m)
	}

	text := r.text("rule")
	old := strings.EqualFold(r.text("rulesyntax"), "v2")
	if text == "" {
		text = "Host(`" + p.name + "`)"
		r.note("rule", "the router has no rule, so it matches only requests for the host %s: add %s=Host(`app.example.com`)",
			p.name, strings.Replace(ruleLabel, "NAME", name, 1))
	}
	rule, err := parseRule(text, old)
	if err != nil {
		r.fail("rule", "%s: %v", short(text), err)
		return nil
	}
	priority := int(r.number("priority", 0))
	if priority == 0 {
		// Lower the priority so that a **. wildcard host ranks below all other hosts.
		priority = len(text) - len("**")*strings.Count(text, "`**.")
	}
	names := rt.route.names // These are the host names from tls.domains.
	rt.route.set(rule, priority, labels.label("rule"))
	rt.route.names = append(slices.Clip(rt.route.names), names...)

	target := lower(r.text("service"))
	if base, internal := strings.CutSuffix(target, "@internal"); internal {
		if base != "noop" {
			r.note("service", "%s is an internal part of Traefik, so shoal cannot route to it: remove the router; "+
				"use shoal service ls to list the services, and shoal doctor to find problems", target)
			return nil
		}
		rt.redirects = true
		return rt
	}
	if rt.target, err = reference(target); err != nil {
		r.fail("service", "%v", err)
		return nil
	}
	if target == "" && len(p.targets) > 1 {
		r.fail(
			"service",
			"this service's labels define %d Traefik services: choose one of them for the router, as in %s=%s",
			len(p.targets),
			rt.service,
			firstKey(p.targets),
		)
	}
	return rt
}

const ruleLabel = "traefik.http.routers.NAME.rule"

// reference returns the name that a label refers to, without the Traefik provider suffix such as @docker.
func reference(name string) (string, error) {
	name, provider, found := strings.Cut(lower(name), "@")
	if found && provider != "docker" && provider != "swarm" {
		return name, fmt.Errorf("%s@%s is not defined by labels, and shoal does not read Traefik's other configuration sources: "+
			"define it with labels that begin with traefik.http.middlewares.%s", name, provider, name)
	}
	return name, nil
}

// readTLSSection reports whether a router serves only HTTPS, and reads the host names for its certificate.
func readTLSSection(r *reader, route *Route) bool {
	on := false
	for key, l := range r.under("tls") {
		full := strings.TrimSuffix("tls."+key, ".")
		if key == "" {
			on = on || !strings.EqualFold(strings.TrimSpace(l.value), "false")
			continue
		}
		if key == "options" && !slices.Contains([]string{"", "default"}, lower(r.text(full))) {
			r.fail(full, "the TLS options %s may require client certificates, which is not supported: "+
				"remove the label if the options only select TLS versions", l.value)
		}
		on = true
	}
	if strings.EqualFold(r.text("tls"), "false") {
		return false
	}
	for key := range r.section {
		if !strings.HasPrefix(key, "tls.domains[") || !strings.HasSuffix(key, ".main") && !strings.HasSuffix(key, ".sans") {
			continue
		}
		for _, name := range r.list(key) {
			host, err := readHost(name)
			if err != nil {
				r.fail(key, "%v", err)
				continue
			}
			route.names = append(route.names, host)
		}
	}
	slices.Sort(route.names)
	return on
}

// short truncates a text for use in a message.
func short(s string) string {
	const most = 200
	if len(s) > most {
		return strings.ToValidUTF8(s[:most], "") + "..."
	}
	return s
}
