package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestPreferenceWithoutEffect checks that any spread descriptor is accepted, as in Docker Swarm, although
// only descriptors that name a label have an effect.
func TestPreferenceWithoutEffect(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		for _, d := range []string{"node.labels.zone", "datacenter"} {
			s.TaskTemplate.Placement = &swarm.Placement{Preferences: append(placementOf(s).Preferences,
				swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: d}})}
		}
	}))
	if got := serviceapi.Warnings(t.Context(), w.Control, "web"); len(got) != 1 || !strings.Contains(got[0], "spread=datacenter has no effect") {
		t.Errorf("warnings %q", got)
	}
}

func placementOf(s *swarm.ServiceSpec) swarm.Placement {
	if p := s.TaskTemplate.Placement; p != nil {
		return *p
	}
	return swarm.Placement{}
}
