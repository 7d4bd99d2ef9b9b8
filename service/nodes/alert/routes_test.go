package alert

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestFailingRoute(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"shoal.http": "web.test"} })).ID
		record := func(e *api.RouteErrors) {
			s := api.Clone(w.Service(id))
			s.RouteErrors = e
			w.Put(s)
		}
		record(&api.RouteErrors{Routes: []string{"web"}, Requests: 40, Errors: 40})
		w.expect(time.Minute, "+route web")
		record(nil)
		w.expect(5*time.Minute, "-route web")
	})
}
