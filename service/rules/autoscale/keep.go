package autoscale

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Keep adjusts the replica count of an autoscaled service's spec that was written without regard to the
// current count, such as a spec from a stack file or a rollback. The count in such a spec is only the initial
// count, so a service that is already autoscaled keeps its current count. had is nil if the service does not
// exist yet. Specs without autoscaling are returned unchanged.
func Keep(next swarm.ServiceSpec, had *swarm.ServiceSpec, now time.Time) swarm.ServiceSpec {
	s, err := Parse(next.Labels)
	if m := next.Mode; err != nil || s == nil || m.Global != nil || m.GlobalJob != nil || m.ReplicatedJob != nil {
		return next
	}
	r, _ := s.Range(now)
	n := max(r.Min, 1) // Start a new service with at least one task to show whether it works, even if it may scale to zero later.
	given := next.Mode.Replicated != nil && next.Mode.Replicated.Replicas != nil
	if given {
		n = api.Replicas(next.Mode)
	}
	if had != nil && (!given || had.Labels[api.AutoscaleLabel] != "") {
		n = api.Replicas(had.Mode)
	}
	next.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(r.Clamp(n)))}
	return next
}
