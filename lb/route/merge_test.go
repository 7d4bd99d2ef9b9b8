package route

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestMerge checks that services of one stack that define the same router and Traefik service share its
// requests, and that other services still conflict.
func TestMerge(t *testing.T) {
	const router, target = "traefik.http.routers.app.", "traefik.http.services.app.loadbalancer."
	same := []string{router + "rule=Host(`a`)", router + "middlewares=gz", "traefik.http.middlewares.gz.compress=true", target + "sticky.cookie=true", target + "server.port="}
	two := func(change func(a, b *Service)) (*Table, []Problem) {
		a, b := service("a", same...), service("b", same...)
		a.Labels[target+"server.port"], b.Labels[target+"server.port"] = "80", "8080"
		change(&a, &b)
		return Compile([]Service{b, a})
	}
	for name, c := range map[string]struct {
		change func(a, b *Service)
		merged bool
	}{
		"alike":                {func(*Service, *Service) {}, true},
		"of one stack":         {func(a, b *Service) { a.Stack, b.Stack, b.Scope = "shop", "shop", &api.Scope{Stack: "shop"} }, true},
		"of two stacks":        {func(a, b *Service) { a.Stack, b.Stack = "shop", "blog" }, false},
		"deployed with limits": {func(_, b *Service) { b.Scope = &api.Scope{} }, false},
		"other middlewares":    {func(_, b *Service) { delete(b.Labels, router+"middlewares") }, false},
		"another health check": {func(_, b *Service) { b.Labels[target+"healthcheck.path"] = "/up" }, false},
		"another router": {func(_, b *Service) {
			b.Labels["traefik.http.routers.b.rule"] = "Host(`a`)"
			delete(b.Labels, router+"rule")
			delete(b.Labels, router+"middlewares")
		}, false},
		"another service's name": {func(_, b *Service) {
			b.Labels["traefik.http.services.b.loadbalancer.server.port"] = "80"
			b.Labels[router+"service"] = "b"
		}, false},
		"without names of services": {func(a, b *Service) {
			delete(a.Labels, target+"server.port")
			delete(b.Labels, target+"server.port")
			delete(a.Labels, target+"sticky.cookie")
			delete(b.Labels, target+"sticky.cookie")
		}, false},
	} {
		table, problems := two(c.change)
		r := table.Find(request("http://a/"), true)
		if r == nil {
			t.Errorf("%s: no route, %v", name, problems)
			continue
		}
		if merged := slices.Equal(r.Servers(), []Server{{"id-a", 80}, {"id-b", 8080}}) && len(table.Routes()) == 1 && len(problems) == 0; merged != c.merged || !merged && (len(r.Also) > 0 || len(problems) == 0) {
			t.Errorf("%s: %+v of %d routes, %v", name, r.Servers(), len(table.Routes()), problems)
		}
	}
}
