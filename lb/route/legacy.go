package route

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// foreignLabels reports problems for Traefik labels that do not configure HTTP routes, or that use the syntax
// of Traefik 1.
func foreignLabels(all section) []Problem {
	var problems []Problem
	add := func(l label, ignored bool, format string, args ...any) {
		problems = append(problems, Problem{Label: l.name, Ignored: ignored, Text: fmt.Sprintf(format, args...)})
	}
	current := len(all.under("http.routers")) > 0
	for _, key := range slices.Sorted(maps.Keys(all)) {
		l := all[key]
		top, rest, _ := strings.Cut(key, ".")
		switch top {
		case "enable", "docker", "swarm", "tags":
			continue
		case "http":
			part, _, _ := strings.Cut(rest, ".")
			switch part {
			case "routers", "services", "middlewares":
			case "serverstransports":
				add(l, true, "this setting is not supported: the TLS certificates of tasks are not verified")
			default:
				near := nearest.Word(part, []string{"routers", "services", "middlewares"})
				if near == "" {
					add(l, true, "only routers, services and middlewares are supported under traefik.http")
					continue
				}
				// Treat this as an error, because a misspelled middleware may be what protects a route.
				add(l, false, "there is no traefik.http.%s; did you mean traefik.http.%s?", part, near)
			}
			continue
		case "tcp", "udp":
			if strings.Contains(rest, "loadbalancer.server.port") {
				add(l, true, "only HTTP can be routed by host name: remove the labels traefik.%s..., and publish the port, as in "+
					"--publish %s:%s/%s", top, l.value, l.value, top)
			} else if !hasPort(all, top) {
				add(l, true, "only HTTP can be routed by host name: remove the labels traefik.%s..., and publish the port, as in "+
					"--publish 5432:5432/%s", top, top)
			}
			continue
		}
		switch {
		// Constraint labels only select among several Traefik instances, so they are ignored.
		case strings.HasPrefix(key, "constraint"):
		case key == "port" || strings.HasSuffix(key, ".port"):
			add(l, current, "this is a label of Traefik 1: write traefik.http.services.NAME.loadbalancer.server.port=%s", l.value)
		case strings.HasSuffix(key, "frontend.rule"):
			add(l, current, "this is a label of Traefik 1: write %s", newRule(l.value))
		case top == "frontend" || top == "backend" || top == "protocol" || top == "weight" || strings.Contains(key, ".frontend.") || strings.HasSuffix(key, ".backend"):
			add(l, current, "this is a label of Traefik 1: use the labels of Traefik 3, which begin with traefik.http")
		default:
			if near := nearest.Word(top, []string{"http", "enable", "docker"}); near != "" {
				add(l, near != "http", "there is no traefik.%s; did you mean traefik.%s?", top, near)
				continue
			}
			add(l, true, "there is no such setting: remove the label")
		}
	}
	return problems
}

// hasPort reports whether a label sets the port of a Traefik TCP or UDP service. In that case, only that
// label gets a message, which is enough.
func hasPort(all section, protocol string) bool {
	for key := range all {
		if strings.HasPrefix(key, protocol+".") && strings.HasSuffix(key, "loadbalancer.server.port") {
			return true
		}
	}
	return false
}

// newRule converts a Traefik 1 rule, such as Host:a.example.com,b.example.com, to the equivalent Traefik 3 label.
func newRule(old string) string {
	var parts []string
	for part := range strings.SplitSeq(old, ";") {
		name, values, _ := strings.Cut(part, ":")
		parts = append(parts, name+"(`"+strings.Join(splitList(values), "`, `")+"`)")
	}
	label := strings.Replace(ruleLabel, "NAME", "app", 1)
	rule, err := parseRule(strings.Join(parts, " && "), false)
	if err != nil {
		return label + "=Host(`app.example.com`)"
	}
	return label + "=" + rule.String()
}
