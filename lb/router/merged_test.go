package router

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// TestMergedServices covers shoal services whose Traefik labels name the same router and the same Traefik
// service. Their tasks must share the requests, each on its own service's port, even while either service is
// updated.
func TestMergedServices(t *testing.T) {
	tables := newTables(compileRoutes())
	service := func(name, port string, tasks ...string) lb.HTTPService {
		s := lb.HTTPService{Service: route.Service{ID: name, Name: name, Labels: map[string]string{
			"traefik.http.routers.app.rule": "Host(`app.test`)", "traefik.http.services.app.loadbalancer.server.port": port,
		}}}
		for _, at := range tasks {
			s.Backends = append(s.Backends, lb.HTTPBackend{Task: at, Addr: netip.MustParseAddr(at)})
		}
		return s
	}
	check := func(u update, gone int, want ...string) {
		t.Helper()
		if left := tables.update(u); len(left) != gone {
			t.Errorf("%d tasks have left, want %d", len(left), gone)
		}
		now := tables.now.Load()
		r, _ := http.NewRequest("GET", "http://app.test/", nil)
		got := map[string]bool{}
		for _, b := range now.targets[now.Find(r, true)].pool.now.Load().all {
			got[b.host] = true
		}
		for _, w := range want {
			if !got[w] || len(got) != len(want) {
				t.Fatalf("requests go to %v, want %v", got, want)
			}
		}
	}
	a, b := service("a", "80", "10.0.0.1"), service("b", "8080", "10.0.0.2", "10.0.0.3")
	check(update{All: true, Set: []lb.HTTPService{a, b}}, 0, "10.0.0.1:80", "10.0.0.2:8080", "10.0.0.3:8080")
	check(update{Set: []lb.HTTPService{service("b", "8080", "10.0.0.3")}}, 1, "10.0.0.1:80", "10.0.0.3:8080")
	check(update{Set: []lb.HTTPService{service("a", "80")}}, 1, "10.0.0.3:8080")
	check(update{Set: []lb.HTTPService{a}}, 0, "10.0.0.1:80", "10.0.0.3:8080")
	check(update{Gone: []string{"b"}}, 1, "10.0.0.1:80")
	check(update{Set: []lb.HTTPService{b}}, 0, "10.0.0.1:80", "10.0.0.2:8080", "10.0.0.3:8080")
	check(update{Gone: []string{"a"}}, 3, "10.0.0.2:8080", "10.0.0.3:8080")
}
