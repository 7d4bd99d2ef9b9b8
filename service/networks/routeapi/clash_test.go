package routeapi_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

// TestMayClash uses random labels to check that the fast pre-check misses no service whose routes would take
// requests from other services.
func TestMayClash(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	labels := func(s *swarm.ServiceSpec) {
		if random.IntN(2) == 0 {
			s.Labels = map[string]string{api.HTTPLabel: pick("a.test", "A.test/x", "b.test, a.test", "*.test", "c.test/x, b.test")}
			return
		}
		s.Labels = map[string]string{
			api.HTTPLabel:                                                 api.HTTPTraefik,
			"traefik.http.routers.r.rule":                                 pick("Host(`a.test`)", "PathPrefix(`/x`) && Host(`a.test`)", "Host(`b.test`) || Host(`a.test`)", "HostRegexp(`^.+\\.test$`)", "PathPrefix(`/`)"),
			"traefik.http.routers.r.priority":                             pick("5", "6"),
			"traefik.http.routers.r.middlewares":                          pick("", "gzip", "none"),
			"traefik.http.middlewares.gzip" + pick("", "2") + ".compress": "true",
		}
	}
	rivals := 0
	for range 300 {
		w := controltest.New(t)
		var s *api.Service
		for i := range 4 {
			s = &api.Service{Meta: api.Meta{ID: fmt.Sprint("s", i)}, Spec: controltest.Spec(fmt.Sprint("web", i), labels)}
			w.Put(s)
		}
		_, problems := route.Compile(control.RoutedServices(w.View()))
		if !slices.ContainsFunc(problems, func(p route.Problem) bool { return p.Service == s.Spec.Name && p.Rival != "" }) {
			continue
		}
		if rivals++; !routeapi.MayClash(w.Control, w.View(), s) {
			t.Fatalf("%v: %v", s.Spec.Labels, problems)
		}
	}
	if rivals < 30 {
		t.Errorf("only %d clashes: the test tries too little", rivals)
	}
}
