package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestMisplacedSettings checks that a service setting which is mistakenly set as a container label produces
// both an API warning and a note in the explanation. Clients show API warnings, but some clients show them
// only for updates.
func TestMisplacedSettings(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("web", label("shoal.ready=start"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Labels = map[string]string{"shoal.autoscale": "2-5", "shoal.ready": "start", "team": "a"}
	}))
	e, err := serviceapi.Explain(w.Control, "web")
	if err != nil {
		t.Fatal(err)
	}
	for what, got := range map[string][]string{"warnings": serviceapi.Warnings(t.Context(), w.Control, "web"), "explanation": e.Notes} {
		if len(got) != 1 || !strings.Contains(got[0], "shoal.autoscale=2-5 has no effect on a container") {
			t.Errorf("%s: %q", what, got)
		}
	}
}
