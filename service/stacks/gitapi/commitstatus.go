package gitapi

import (
	"shoal/cluster/api"
	"shoal/cluster/lib/lazyregexp"
	"shoal/cluster/store"
	"shoal/service/control"
	"shoal/service/networks/routeapi"
)

// statusContext returns the name of the commit status that a stack sets.
func statusContext(stack string) string { return "shoal/" + stack }

// hostRule matches a domain without a wildcard in a routing rule, and the path that goes with it.
var hostRule = lazyregexp.New("Host\\(`([^`*]+)`\\)(?: *&& *Path(?:Prefix)?\\(`([^`]+)`\\))?")

// firstURL returns the URL of a stack that a person would open first, which is the shortest. It is "" if the stack has no routes.
func firstURL(c *control.Control, stack string) (first string) {
	for _, r := range routeapi.HTTPRoutes(c) {
		s, ok := c.View().Services.One(store.ByName, r.Service)
		if !ok || s.Spec.Labels[api.StackLabel] != stack {
			continue
		}
		scheme := "http://"
		if r.HTTPS {
			scheme = "https://"
		}
		for _, match := range hostRule().FindAllStringSubmatch(r.Rule, -1) {
			if address := scheme + match[1] + match[2]; first == "" || len(address) < len(first) {
				first = address
			}
		}
	}
	return first
}
