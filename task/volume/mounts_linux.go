package volume

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withMountOptions returns the assignment with mount options that suit the state of its volumes. The engine
// must not copy the image's files into a volume whose data has not arrived yet, and the volumes that the
// engine creates must survive a prune.
func withMountOptions(a *api.Assignment, created []string) *api.Assignment {
	var arriving []string
	for _, v := range a.Task.HomeVolumes() {
		if v.Arriving {
			arriving = append(arriving, v.Name)
		}
	}
	if len(arriving)+len(created) == 0 {
		return a
	}
	names := map[string]string{} // volume names by mount source, which may contain placeholders
	for _, m := range api.VolumeMounts(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot) {
		names[m.Source] = m.Name
	}
	a = api.Clone(a)
	a.Revision = api.Clone(a.Revision)
	c := api.Clone(a.Revision.Spec.TaskTemplate.ContainerSpec)
	c.Mounts = slices.Clone(c.Mounts)
	a.Revision.Spec.TaskTemplate.ContainerSpec = c
	for i, m := range c.Mounts {
		if m.Type != mount.TypeVolume {
			continue
		}
		options := api.Clone(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}))
		hasOptions := options.DriverConfig != nil && len(options.DriverConfig.Options) > 0
		switch name := names[m.Source]; {
		case slices.Contains(arriving, name):
			options.NoCopy = true
		case slices.Contains(created, name) && !hasOptions:
			options.DriverConfig = &mount.Driver{Name: "local", Options: map[string]string{api.PruneGuardOption: api.PruneGuardValue}}
		default:
			continue
		}
		c.Mounts[i].VolumeOptions = options
	}
	return a
}
