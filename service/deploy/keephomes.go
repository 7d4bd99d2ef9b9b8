package deploy

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// keepHomes keeps the api.HomeLabel that a volume got when several replicas wrote it, unless the Compose files set the label.
// A number from --scale is not in the files, so the next deployment would drop the label while the replicas still run,
// and replace them for that.
func keepHomes(next *swarm.ServiceSpec, had swarm.ServiceSpec) {
	if had.TaskTemplate.ContainerSpec == nil {
		return
	}
	box := *next.TaskTemplate.ContainerSpec
	box.Mounts = slices.Clone(box.Mounts)
	for i, m := range box.Mounts {
		hadHome := func(old mount.Mount) bool {
			return old.Source == m.Source && old.VolumeOptions != nil && old.VolumeOptions.Labels[api.HomeLabel] == "true"
		}
		// An external volume has no labels.
		isUndecided := m.VolumeOptions != nil && m.VolumeOptions.Labels != nil && m.VolumeOptions.Labels[api.HomeLabel] == ""
		if !isUndecided || !slices.ContainsFunc(had.TaskTemplate.ContainerSpec.Mounts, hadHome) {
			continue
		}
		options := *m.VolumeOptions
		options.Labels = maps.Clone(options.Labels)
		options.Labels[api.HomeLabel] = "true"
		box.Mounts[i].VolumeOptions = &options
	}
	next.TaskTemplate.ContainerSpec = &box
}
