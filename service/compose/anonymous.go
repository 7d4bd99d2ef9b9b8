package compose

import (
	"cmp"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Docker Compose passes the anonymous volumes of a container on to its replacement, whereas a node removes them with
// the task. So each anonymous volume gets a name, which is made of the service, the path and the task's slot.

// labelImageVolume marks a volume that stands for a VOLUME instruction of the service's image.
const labelImageVolume = api.ImageVolumeLabel

// everySlot gives each replica of a service its own volume.
const everySlot = api.EverySlot

// maxSharedMounts limits the work for volumes_from, whose chains multiply the mounts of a small file.
const maxSharedMounts = 100_000

// nameVolume gives the mount of an anonymous volume its name.
func nameVolume(m *mount.Mount, spec *swarm.ServiceSpec, slot string) {
	m.Source = api.AnonymousVolumeName(spec.Name, m.Target, slot)
	m.VolumeOptions = cmp.Or(m.VolumeOptions, &mount.VolumeOptions{})
	m.VolumeOptions.Labels = withStackLabel(spec.Labels[LabelNamespace], m.VolumeOptions.Labels)
	if slot == everySlot {
		m.VolumeOptions.Labels[api.AnonymousVolumeLabel] = "true"
	}
}

// AnonymousVolumes returns the names that the anonymous volumes of a service have in its first slot, by mount target.
func AnonymousVolumes(spec *swarm.ServiceSpec) map[string]string {
	names := map[string]string{}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if name := api.AnonymousVolumeName(spec.Name, m.Target, "1"); strings.Replace(m.Source, everySlot, "1", 1) == name {
			names[pathpkg.Clean(m.Target)] = name
		}
	}
	return names
}

// shareVolumes names the anonymous volumes, applies volumes_from, and keeps the users of a volume on one node.
func (c converter) shareVolumes(out *Stack) error {
	order, err := out.Order()
	if err != nil {
		return nil // Stack reports the cycle.
	}
	lenders := c.lenders(order)
	byKey, shared := map[string]*swarm.ServiceSpec{}, 0
	for _, s := range order {
		box := s.Spec.TaskTemplate.ContainerSpec
		byKey[s.Key] = &s.Spec
		lendsOutside, lends := lenders[s.Key]
		for i := range box.Mounts {
			switch m := &box.Mounts[i]; {
			case m.Type != mount.TypeVolume || m.Source != "":
			case c.semantics != ComposeSemantics:
				if lends { // In a stack, an anonymous volume does not keep its task on a node.
					nameVolume(m, &s.Spec, everySlot)
					m.VolumeOptions.Labels[api.HomeLabel] = "false"
				}
			case lendsOutside:
				nameVolume(m, &s.Spec, "1") // Docker Compose shares the volumes of the first container.
			case !api.Job(s.Spec.Mode):
				nameVolume(m, &s.Spec, everySlot)
			}
		}
		// The service's own mounts take precedence, and then those of later entries.
		for _, entry := range slices.Backward(c.model.Services[s.Key].VolumesFrom) {
			if name, mode := volumesFrom(entry); byKey[name] != nil {
				shared += copyMounts(&s.Spec, byKey[name], mode == "ro")
			}
			if shared > maxSharedMounts {
				return c.checker.errorAt("services."+s.Key+".volumes_from", "the services with volumes_from have more than %d mounts in total: "+
					"mount named volumes instead", maxSharedMounts)
			}
		}
	}
	return nil
}

// copyMounts gives a service the volumes, bind mounts and project files of another service. It returns how many mounts
// the service has afterwards.
func copyMounts(to, from *swarm.ServiceSpec, readOnly bool) int {
	box, taken := to.TaskTemplate.ContainerSpec, mountTargets(to)
	for _, m := range from.TaskTemplate.ContainerSpec.Mounts {
		if m.Type != mount.TypeTmpfs && !taken[pathpkg.Clean(m.Target)] {
			m.ReadOnly = m.ReadOnly || readOnly
			box.Mounts = append(box.Mounts, m)
		}
	}
	return len(box.Mounts)
}

// assignHomes gives a home node to the volumes that a job or several replicas write. The cluster gives none to such a
// volume by default, so each node would have its own, and a service would not find what a job has prepared for it.
func assignHomes(out *Stack) {
	needs := map[string]bool{}
	for _, s := range out.Services {
		several := s.Spec.Mode.ReplicatedJob != nil || api.Replicas(s.Spec.Mode) > 1
		for _, m := range api.VolumeMounts("", &s.Spec, 1) {
			_, chosen := m.Labels[api.HomeLabel]
			if several && !m.ReadOnly && !m.PerSlot && m.Homeless == "" && !chosen {
				needs[m.Source] = true
			}
		}
	}
	for _, s := range out.Services {
		if api.Global(s.Spec.Mode) {
			continue
		}
		for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			// An external volume has no labels, and keeps the settings that its owner chose.
			if labels := copied(m.VolumeOptions).Labels; m.Type == mount.TypeVolume && needs[m.Source] && labels != nil {
				labels[api.HomeLabel] = "true"
			}
		}
	}
}

// KeepImageVolumes mounts a named volume at each of the paths that has no mount yet. The paths are those of the VOLUME
// instructions of the service's image. It does not change the values that the service's spec points to.
func (s *Service) KeepImageVolumes(paths []string) {
	box := *s.Spec.TaskTemplate.ContainerSpec
	s.Spec.TaskTemplate.ContainerSpec = &box
	had, taken := len(box.Mounts), mountTargets(&s.Spec)
	for _, path := range paths {
		if !pathpkg.IsAbs(path) || strings.Contains(path, "{{") || taken[pathpkg.Clean(path)] {
			continue
		}
		taken[pathpkg.Clean(path)] = true
		box.Mounts = append(slices.Clip(box.Mounts), api.ImageVolumeMount(&s.Spec, pathpkg.Clean(path)))
	}
	if len(box.Mounts) > had && s.DefaultOrder {
		update, rollback := *s.Spec.UpdateConfig, *s.Spec.RollbackConfig
		update.Order, rollback.Order = swarm.UpdateOrderStopFirst, swarm.UpdateOrderStopFirst
		s.Spec.UpdateConfig, s.Spec.RollbackConfig = &update, &rollback
	}
}

// KeptImageVolumes returns the paths at which KeepImageVolumes has mounted volumes.
func KeptImageVolumes(spec swarm.ServiceSpec) (paths []string) {
	for _, m := range copied(spec.TaskTemplate.ContainerSpec).Mounts {
		if copied(m.VolumeOptions).Labels[labelImageVolume] != "" {
			paths = append(paths, m.Target)
		}
	}
	return paths
}

// MountsPath reports whether a service mounts anything at a path in its containers.
func MountsPath(spec *swarm.ServiceSpec, path string) bool {
	return mountTargets(spec)[pathpkg.Clean(path)]
}

// WithNewAnonymousVolumes returns a spec that mounts a new anonymous volume in place of each volume that has
// api.AnonymousVolumeLabel. A one-off task uses such a spec, as with "docker compose run".
func WithNewAnonymousVolumes(spec swarm.ServiceSpec) swarm.ServiceSpec {
	isAnonymous := func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && m.VolumeOptions != nil && m.VolumeOptions.Labels[api.AnonymousVolumeLabel] != ""
	}
	if c := spec.TaskTemplate.ContainerSpec; c == nil || !slices.ContainsFunc(c.Mounts, isAnonymous) {
		return spec
	}
	container := *spec.TaskTemplate.ContainerSpec
	container.Mounts = slices.Clone(container.Mounts)
	for i, m := range container.Mounts {
		if isAnonymous(m) {
			m.Source = ""
			m.VolumeOptions = &mount.VolumeOptions{NoCopy: m.VolumeOptions.NoCopy}
			container.Mounts[i] = m
		}
	}
	spec.TaskTemplate.ContainerSpec = &container
	return spec
}

// WithVolumesForBefore is WithNewAnonymousVolumes for the command of api.BeforeLabel. The user expects the data at a VOLUME
// path below a named volume to be in that volume, so the command sees the data of the only replica there.
func WithVolumesForBefore(spec swarm.ServiceSpec) swarm.ServiceSpec {
	next := WithNewAnonymousVolumes(spec)
	for i, m := range copied(spec.TaskTemplate.ContainerSpec).Mounts {
		labels, parent := api.MountLabels(m), api.ParentMount(&spec, m.Target)
		isImageVolume := IsImageVolume(labels) && labels[api.AnonymousVolumeLabel] != ""
		isBelowData := parent.Type == mount.TypeVolume && !api.IsAnonymousVolume(api.MountLabels(parent)) && parent.Source != ""
		if isImageVolume && isBelowData && api.RunsOneReplica(&spec) {
			m.Source = strings.Replace(m.Source, everySlot, "1", 1)
			next.TaskTemplate.ContainerSpec.Mounts[i] = m // WithNewAnonymousVolumes has copied the mounts.
		}
	}
	return next
}
