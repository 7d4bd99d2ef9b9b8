package task

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// VolumeRecordFile is the file next to a volume's data directory that shows that the volume has a home node.
const VolumeRecordFile = "shoal-data.json"

// keptVolumes returns the volumes of the container that the leader has yet to add to the spec; see api.TaskData.KeptVolumes.
func (s situation) keptVolumes() (kept map[string]string) {
	if s.container == nil || s.spec == nil {
		return s.status.KeptVolumes
	}
	for target, name := range s.container.Volumes {
		if _, ok := api.MountToKeep(s.spec, target); !ok {
			continue
		}
		if kept == nil {
			kept = map[string]string{}
		}
		kept[target] = name
	}
	return kept
}

// lostVolumes returns the anonymous volumes below the container's mounts that are neither adopted nor declared disposable.
func (s situation) lostVolumes() []api.ImageVolume {
	if s.container == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.container.ImageVolumes), func(v api.ImageVolume) bool {
		if s.spec == nil {
			return false
		}
		_, isMounted := api.MountAt(s.spec, v.Path)
		return isMounted || api.HasNoHome(s.spec.Labels, v.Path)
	})
}

// hasUnreportedImageVolume reports whether the container has an image volume that the task's status does not warn about.
func (s situation) hasUnreportedImageVolume() bool {
	reported := api.ImageVolumesIn(api.TaskWarnings(s.status.TaskStatus, &api.Reason{Notes: s.status.Notes}))
	return slices.ContainsFunc(s.lostVolumes(), func(v api.ImageVolume) bool { return !slices.Contains(reported, v) })
}
