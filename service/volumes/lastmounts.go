package volumes

import (
	"path"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// recordMounts stores where services write the volume. After the stack was removed, that tells which new volume would
// take this volume's place, and what the user has answered about its local directory.
func (u *Use) recordMounts() {
	var mounts []api.LastMount
	for _, svc := range u.Writers {
		for _, m := range api.DataMounts(svc, &svc.Spec, 1) {
			if m.Name == u.Name && !m.ReadOnly {
				mounts = append(mounts, lastMount(svc, m))
			}
		}
	}
	if len(mounts) > 0 && !slices.Equal(mounts, u.LastMounts) {
		u.Edit().LastMounts = mounts
	}
}

// recordWriters stores which services write the volume alone. After they were stopped or removed, that tells a second
// writer from replicas that only start again.
func (u *Use) recordWriters(v *store.View) {
	if last := writers.LastWriters(u.Name, u.LastWriters, u.Writers, v.MainOf); !slices.Equal(last, u.LastWriters) {
		u.Edit().LastWriters = last
	}
}

// forgetDroppedMounts clears the recorded paths of services that exist without the volume. Otherwise the user would be
// asked about the same dropped mount whenever the stack is removed and deployed again.
func (u *Use) forgetDroppedMounts(v *store.View) {
	isThisVolume := func(m api.VolumeMount) bool { return m.Name == u.Name }
	for i, last := range u.LastMounts {
		svc, exists := v.Services.One(store.ByName, last.Service)
		if exists && last.Target != "" && !slices.ContainsFunc(api.DataMounts(svc, &svc.Spec, 1), isThisVolume) {
			mounts := slices.Clone(u.LastMounts)
			mounts[i].Target = ""
			u.Edit().LastMounts = mounts
		}
	}
}

func lastMount(svc *api.Service, m api.VolumeMount) api.LastMount {
	last := api.LastMount{Service: svc.Spec.Name, Target: path.Clean(m.Target), Path: m.Labels[api.ProjectPathLabel]}
	for _, files := range api.ProjectMounts(svc.Spec.Labels) {
		if files.Target == m.Target {
			last.Path = files.Source
		}
	}
	last.Answer = api.PathAnswers(svc.Spec.Labels)[last.Path]
	return last
}
