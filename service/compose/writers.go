package compose

import (
	"github.com/compose-spec/compose-go/v2/types"

	"shoal/cluster/api"
	"shoal/service/writers"
)

// checkWriters refuses several replicas of a service with container_name that writes to a volume. It also marks such a
// service, so that the leader refuses the other ways to scale it.
func (c converter) checkWriters(s *Service, config types.ServiceConfig) error {
	if config.ContainerName == "" || s.Spec.Mode.Replicated == nil || len(api.WrittenVolumes("", &s.Spec, 1)) == 0 {
		return nil
	}
	s.Spec.Labels[api.ContainerNameLabel] = config.ContainerName
	if why := writers.Refusal(&s.Spec, api.Replicas(s.Spec.Mode)); why != "" {
		return c.checker.errorAt("services."+s.Key+".container_name", "%s", why)
	}
	return nil
}
