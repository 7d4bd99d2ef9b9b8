package compose

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// effective returns a copy of a service spec with all defaults filled in: both the defaults that managers
// store and the defaults that managers apply without storing them. Two specs with the same meaning become
// equal.
func effective(s swarm.ServiceSpec) swarm.ServiceSpec {
	task := &s.TaskTemplate
	task.Runtime = cmp.Or(task.Runtime, swarm.RuntimeContainer)
	if task.ContainerSpec != nil {
		box := *task.ContainerSpec
		box.Isolation = cmp.Or(box.Isolation, "default")
		box.StopGracePeriod = orElse(box.StopGracePeriod, api.DefaultStopGrace)
		// The Docker CLI does not guarantee the order of secret or config references that have the same name,
		// so sort them.
		box.Secrets, box.Configs = slices.Clone(box.Secrets), slices.Clone(box.Configs)
		slices.SortStableFunc(box.Secrets, func(a, b *swarm.SecretReference) int {
			return cmp.Or(cmp.Compare(a.SecretName, b.SecretName), cmp.Compare(copied(a.File).Name, copied(b.File).Name))
		})
		slices.SortStableFunc(box.Configs, func(a, b *swarm.ConfigReference) int {
			return cmp.Or(cmp.Compare(a.ConfigName, b.ConfigName), cmp.Compare(copied(a.File).Name, copied(b.File).Name))
		})
		task.ContainerSpec = &box
	}
	restart := copied(task.RestartPolicy)
	restart.Condition = cmp.Or(restart.Condition, swarm.RestartPolicyConditionAny)
	restart.Delay = new(api.RestartDelay(&restart))
	restart.MaxAttempts = orElse(restart.MaxAttempts, 0)
	restart.Window = orElse(restart.Window, 0)
	task.RestartPolicy = &restart

	//nolint:staticcheck // SA1019: clients below 1.44 name networks here
	networks := slices.Concat(task.Networks, s.Networks)
	for i, n := range networks {
		if own, ok := api.Predefined(n.Target); ok {
			networks[i].Target = own.ID // The cluster store refers to a predefined network by this ID.
		}
	}
	//nolint:staticcheck // SA1019: see above
	task.Networks, s.Networks = networks, nil

	s.Mode = effectiveMode(s.Mode)
	if !api.Job(s.Mode) {
		s.UpdateConfig, s.RollbackConfig = effectiveRollout(s.UpdateConfig), effectiveRollout(s.RollbackConfig)
	}
	endpoint := copied(s.EndpointSpec)
	endpoint.Mode = cmp.Or(endpoint.Mode, swarm.ResolutionModeVIP)
	endpoint.Ports = slices.Clone(endpoint.Ports)
	for i := range endpoint.Ports {
		p := &endpoint.Ports[i]
		p.Protocol = cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP)
		p.PublishMode = cmp.Or(p.PublishMode, swarm.PortConfigPublishModeIngress)
	}
	slices.SortFunc(endpoint.Ports, api.ComparePorts)
	s.EndpointSpec = &endpoint
	return s
}

func effectiveMode(m swarm.ServiceMode) swarm.ServiceMode {
	switch {
	case m.ReplicatedJob != nil:
		job := *m.ReplicatedJob
		job.MaxConcurrent = orElse(job.MaxConcurrent, 1)
		job.TotalCompletions = orElse(job.TotalCompletions, *job.MaxConcurrent)
		m.ReplicatedJob = &job
	case m.Global == nil && m.GlobalJob == nil:
		replicated := copied(m.Replicated)
		replicated.Replicas = orElse(replicated.Replicas, 1)
		m.Replicated = &replicated
	}
	return m
}

func effectiveRollout(u *swarm.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		u = &swarm.UpdateConfig{Parallelism: 1}
	}
	config := *u
	config.FailureAction = cmp.Or(config.FailureAction, swarm.UpdateFailureActionPause)
	config.Order = cmp.Or(config.Order, swarm.UpdateOrderStopFirst)
	config.Monitor = cmp.Or(config.Monitor, api.DefaultMonitor)
	return &config
}

// copied returns the value that p points to, or the zero value if p is nil.
func copied[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// orElse returns the given pointer, or a pointer to the default value if the given pointer is nil.
func orElse[T any](given *T, otherwise T) *T {
	if given != nil {
		return given
	}
	return &otherwise
}
