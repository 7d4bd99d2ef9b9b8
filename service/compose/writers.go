package compose

import (
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// checkWriters refuses replicas of a service with container_name that write to one volume, as Docker Compose does. It also
// marks such a service, so that commands accept that name.
func (c converter) checkWriters(s *Service, config types.ServiceConfig) error {
	if config.ContainerName != "" && (api.Replicas(s.Spec.Mode) < 2 || len(api.WrittenVolumes("", &s.Spec, 1)) > 0) {
		s.Spec.Labels[api.ContainerNameLabel] = config.ContainerName
	}
	path := "services." + s.Key
	if why := writers.Refusal(&s.Spec, api.Replicas(s.Spec.Mode)); why != "" {
		return c.checker.errorAt(path+".container_name", "%s", why)
	}
	return nil
}
