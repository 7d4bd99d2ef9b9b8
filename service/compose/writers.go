package compose

import (
	"cmp"

	"github.com/compose-spec/compose-go/v2/types"

	"shoal/cluster/api"
)

// checkWriters looks for a service whose replicas write to the same volume, as that corrupts the files of a database.
// Docker Compose refuses to scale any service with container_name. Without a volume, such replicas do no harm.
func (c converter) checkWriters(s *Service, config types.ServiceConfig) error {
	replicas := api.Replicas(s.Spec.Mode)
	if s.Spec.Mode.Replicated == nil || replicas < 2 {
		return nil
	}
	path := "services." + s.Key
	for _, m := range api.VolumeMounts("", &s.Spec, 1) {
		settings, _ := api.ReadVolumeSettings(m.Labels) // The cluster reports invalid labels.
		name := cmp.Or(m.Labels[api.ProjectPathLabel], "the volume "+m.Name)
		switch {
		case m.ReadOnly:
		case config.ContainerName != "":
			return c.checker.errorAt(path+".container_name", "a service with container_name that writes to %s cannot have %d replicas: "+
				"run one replica, or remove container_name if several writers are safe", name, replicas)
		case !m.PerSlot && !settings.Overlap:
			c.warn(path, "%d replicas write to %s at the same time, which corrupts the files of a database: "+
				"run one replica, or give the volume the label shoal.overlap=true if several writers are safe", replicas, name)
		}
	}
	return nil
}
