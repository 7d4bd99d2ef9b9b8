package volumeapi

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// The volumes of a group are replicated in one pause. So if one volume is highly available, no volume can do without pauses.

// groupLabels has the labels of volumes that are replicated together, by volume name.
type groupLabels map[string]map[string]string

func labelsOfGroup(u *volumes.Use) groupLabels {
	group := groupLabels{}
	for _, member := range volumes.GroupOf(u) {
		group[member.Name] = member.Labels
	}
	return group
}

func (g groupLabels) checkPauses() error {
	var ha, unpaused string
	for _, name := range slices.Sorted(maps.Keys(g)) {
		switch settings, _ := api.ReadVolumeSettings(g[name]); {
		case settings.HA:
			ha = name
		case settings.NoPause:
			unpaused = name
		}
	}
	if ha == "" || unpaused == "" {
		return nil
	}
	return control.Invalid("volume %s: label %s=false: it is replicated together with volume %s, and %s=true requires pauses: "+
		"remove one of the two labels", unpaused, api.PauseLabel, ha, api.HALabel)
}

// checkGroupPauses checks the group that a service's changed mounts form. before has the mounts of the service's old spec.
func checkGroupPauses(v *store.View, s *api.Service, before []api.VolumeMount) error {
	mounts := namedMounts(s)
	isSame := func(a, b api.VolumeMount) bool { return a.Name == b.Name && maps.Equal(a.Labels, b.Labels) }
	if slices.EqualFunc(mounts, before, isSame) || !usesHA(v, mounts) {
		return nil
	}
	mounts = slices.DeleteFunc(mounts, func(m api.VolumeMount) bool { return !m.RunsOnHomeNode() })
	survey := volumes.NewSurvey(v)
	group := groupLabels{}
	for _, m := range mounts {
		if u := survey.Volume(m.Name); u != nil {
			maps.Copy(group, labelsOfGroup(u))
		}
	}
	for _, m := range before {
		delete(group, m.Name) // The new spec may remove the mount or its labels.
	}
	for _, m := range mounts {
		if len(m.Labels) > 0 {
			group[m.Name] = m.Labels
		}
	}
	return group.checkPauses()
}

// usesHA reports whether one of the mounts, or any volume of the cluster, has api.HALabel.
func usesHA(v *store.View, mounts []api.VolumeMount) bool {
	for vol := range v.Volumes.All() {
		if api.IsHA(vol.Labels) {
			return true
		}
	}
	return slices.ContainsFunc(mounts, func(m api.VolumeMount) bool { return api.IsHA(m.Labels) })
}
