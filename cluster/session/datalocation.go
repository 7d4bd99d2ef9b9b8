package session

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// dataLocation tells a node whether it may start a task again after a reboot without a quorum. It reads the mounts as
// well as the task, because a volume can get its home node after the task was created.
func dataLocation(v *store.View, t *api.Task, r *api.Revision) (location api.DataLocation) {
	if api.Global(r.Spec.Mode) {
		return ""
	}
	var names []string
	for _, volume := range t.HomeVolumes() {
		names = append(names, volume.Name)
	}
	for _, m := range api.VolumeMounts(t.ServiceID, &r.Spec, t.Slot) {
		if !m.ReadOnly && !m.Local {
			names = append(names, m.Name)
		}
	}
	for _, m := range api.ProjectMounts(r.Spec.Labels) {
		if !m.ReadOnly && !m.Unwritten {
			names = append(names, api.ProjectFilesName(r.Spec.Labels[api.StackLabel], m))
		}
	}
	for _, name := range names {
		volume, ok := v.Volumes.One(store.ByName, name)
		if ok && slices.Contains(volume.Services, t.ServiceID) && !volume.IsOnlyOn(t.NodeID) {
			return api.DataAlsoElsewhere
		}
		location = api.DataOnlyHere
	}
	return location
}

// unfollowedVolumes returns the volumes with a home node that a task only reads, wherever it runs, as a global backup
// agent does. What such a task writes is its own data, which a prune may remove.
func unfollowedVolumes(v *store.View, t *api.Task, r *api.Revision) (names []string) {
	for _, m := range api.VolumeMounts(t.ServiceID, &r.Spec, t.Slot) {
		if !m.ReadOnly || m.Driver {
			continue
		}
		volume, ok := v.Volumes.One(store.ByName, m.Name)
		mayMove := ok && volume.State != api.VolumeShared && volume.State != api.VolumeRemoving
		isFollowed := slices.ContainsFunc(t.HomeVolumes(), func(followed api.TaskVolume) bool { return followed.Name == m.Name })
		if mayMove && !isFollowed {
			names = append(names, m.Name)
		}
	}
	return names
}

// servicesWithMovedData returns the services for whose tasks a change of a volume may change dataLocation. Most changes
// only record a transfer or a backup. Either volume may be nil.
func servicesWithMovedData(old, now *api.Volume) []string {
	switch {
	case old == nil && now == nil:
		return nil
	case old == nil:
		return now.Services
	case now == nil:
		return old.Services
	}
	isSame := old.Home == now.Home && old.IsOnlyOn(old.Home) == now.IsOnlyOn(now.Home) && slices.Equal(old.Services, now.Services)
	if isSame {
		return nil
	}
	return slices.Concat(old.Services, now.Services)
}
