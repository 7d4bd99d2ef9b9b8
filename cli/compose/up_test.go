package compose

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestUpStartsAServiceThatWasScaledToZero(t *testing.T) {
	withReplicas := func(n *uint64) swarm.ServiceSpec {
		return swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: n}}}
	}
	zero, one, three := new(uint64(0)), new(uint64(1)), new(uint64(3))
	for name, test := range map[string]struct {
		had, given, want *uint64
		labels           map[string]string
	}{
		"scaled to zero":   {had: zero, want: one},
		"zero in the file": {had: zero, given: zero, want: zero},
		"scaled up":        {had: three},
		"autoscaled":       {had: zero, labels: map[string]string{api.AutoscaleLabel: "0-3"}},
	} {
		spec := withReplicas(test.given)
		spec.Labels = test.labels
		scaleFromZero(&spec, withReplicas(test.had))
		if diff := cmp.Diff(test.want, spec.Mode.Replicated.Replicas); diff != "" {
			t.Errorf("%s: replicas (-want +got):\n%s", name, diff)
		}
	}
}
