package api

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// TestLeaseTerms pins the lease durations, because nodes and leaders of different releases must agree on them.
func TestLeaseTerms(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		lease string
		grace *time.Duration
		want  LeaseTerms
	}{
		{"", nil, LeaseTerms{2000 * ms, 12000 * ms, 14500 * ms, 16950 * ms}},
		{"2s", new(time.Minute), LeaseTerms{400 * ms, 2400 * ms, 2900 * ms, 4190 * ms}},
		{"1m", new(3 * time.Second), LeaseTerms{12000 * ms, 72000 * ms, 75000 * ms, 83500 * ms}},
	} {
		spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{StopGracePeriod: c.grace}}}
		if c.lease != "" {
			spec.Labels = map[string]string{LeaseLabel: c.lease}
		}
		if got := LeaseTermsOf(spec); got != c.want {
			t.Errorf("lease %q: %+v, want %+v", c.lease, got, c.want)
		}
	}
}
