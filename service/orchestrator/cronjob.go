package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// modeOf returns the effective mode of a service. A service with a schedule runs as a job, even if its spec
// has another mode.
func modeOf(s *api.Service) swarm.ServiceMode {
	if s.Schedule == nil || api.Job(s.Spec.Mode) {
		return s.Spec.Mode
	}
	if s.Spec.Mode.Global != nil {
		return swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
	}
	n := uint64(1)
	if c, err := specs.ReadCronjob(s.Spec.Labels); err == nil && c != nil {
		n = c.Replicas
	}
	return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &n, TotalCompletions: &n}}
}

// SentByCronjob reports whether a service update was sent by the swarm-cronjob add-on to start a run. Only
// that add-on sets ForceUpdate to the service's version.
func SentByCronjob(s *api.Service, spec *swarm.ServiceSpec, version uint64) bool {
	c, err := specs.ReadCronjob(s.Spec.Labels)
	return err == nil && c != nil && spec.TaskTemplate.ForceUpdate == version && s.Spec.TaskTemplate.ForceUpdate != version
}

// LeftToCronjob reports whether the swarm-cronjob add-on, rather than shoal, still starts a service's runs.
// This is the case if a release without schedule support stored the service and no user has deployed or
// updated it since. The schedule's time zone is a setting of the add-on, so taking over automatically could
// start runs at the wrong time.
func LeftToCronjob(s *api.Service) bool {
	c, err := specs.ReadCronjob(s.Spec.Labels)
	return err == nil && c != nil && s.Schedule == nil
}
