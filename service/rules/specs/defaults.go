package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// WithDefaults returns a copy of a service spec with all defaults filled in, for display. The stored spec
// stays as the user wrote it.
func WithDefaults(in swarm.ServiceSpec) swarm.ServiceSpec {
	s := Copy(in)
	t := &s.TaskTemplate
	if c := t.ContainerSpec; c != nil {
		if c.StopGracePeriod == nil {
			c.StopGracePeriod = new(api.DefaultStopGrace)
		}
		if c.DNSConfig == nil {
			c.DNSConfig = &swarm.DNSConfig{}
		}
	}
	t.Resources = clone(t.Resources)
	if t.Resources == nil {
		t.Resources = &swarm.ResourceRequirements{}
	}
	if t.Resources.Limits == nil {
		t.Resources.Limits = &swarm.Limit{}
	}
	if t.Resources.Reservations == nil {
		t.Resources.Reservations = &swarm.Resources{}
	}
	if t.RestartPolicy == nil {
		t.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny}
	}
	if t.RestartPolicy.Delay == nil {
		// show the restart delay that shoal really uses, not Swarm's default of 5 s
		t.RestartPolicy.Delay = new(api.RestartDelay(t.RestartPolicy))
	}
	if t.RestartPolicy.MaxAttempts == nil {
		t.RestartPolicy.MaxAttempts = new(uint64)
	}
	if t.Placement == nil {
		t.Placement = &swarm.Placement{}
	}
	if !api.Job(s.Mode) { // jobs must not have an update or rollback config, and clients send back the spec that they read
		s.UpdateConfig = updateDefaults(s.UpdateConfig)
		s.RollbackConfig = updateDefaults(s.RollbackConfig)
	}
	return s
}

func updateDefaults(u *swarm.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		u = &swarm.UpdateConfig{
			Parallelism:   1,
			FailureAction: swarm.UpdateFailureActionPause,
			Order:         swarm.UpdateOrderStopFirst,
		}
	}
	if u.Monitor == 0 {
		u.Monitor = api.DefaultMonitor
	}
	return u
}
