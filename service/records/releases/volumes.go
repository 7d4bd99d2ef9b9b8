package releases

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// DeclareVolumes returns the State.Volumes for saved services.
func DeclareVolumes(services []Service) []api.VolumeSpec {
	var specs []*swarm.ServiceSpec
	for i := range services {
		specs = append(specs, &services[i].Spec)
	}
	volumes, _ := writers.DeclareVolumes("", specs...) // Services that a deployment has left out may have outdated labels.
	return writers.Shared(volumes)
}

// PresentVolumes is like DeclareVolumes for services that exist. It takes the labels from the stored volumes, which have
// those of the last declaration.
func PresentVolumes(v *store.View, services []Service) []api.VolumeSpec {
	volumes := DeclareVolumes(services)
	for i, volume := range volumes {
		stored, exists := v.Volumes.One(store.ByName, volume.Name)
		if exists && stored.Declared[api.StackLabel] == volume.Labels[api.StackLabel] {
			volumes[i].Labels = stored.Declared
		}
	}
	return volumes
}
