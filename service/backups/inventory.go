package backups

import (
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// inventory says what a backup does with each kind of data that a cluster has.
type inventory struct {
	// names are the volumes and host paths that get a snapshot.
	names []string
	// unsaved is data that belongs into the backup, but cannot get a snapshot.
	unsaved []failure
	// anonymous describes data that belongs into the backup, but is in no volume that the cluster knows.
	anonymous []string
	// warnings name data that shoal cannot back up at all.
	warnings []string
}

func takeInventory(survey *volumes.Survey) (found inventory) {
	for _, u := range survey.Volumes {
		switch {
		case u.Settings().NoBackup, u.State == api.VolumeRemoving, u.IsPreviewData():
		case len(u.Users) > 0 && countIf(slices.Values(u.Users), isRehearsal) == len(u.Users):
		case u.State == api.VolumeShared && u.IsHostPath():
		case u.State == api.VolumeShared:
			found.warn("volume "+u.Name, "its driver decides where the data is stored")
		case u.Awaited && len(u.Users) == 0:
		case u.Awaited:
			found.unsaved = append(found.unsaved, failure{u.Name, "it has yet to be restored"})
		case u.Created || u.State == api.VolumeLocating && len(u.Users) > 0:
			found.names = append(found.names, u.Name)
		}
	}
	for _, name := range found.names {
		found.warnings = append(found.warnings, survey.FileWarnings(survey.Volume(name))...)
	}
	for _, data := range volumeapi.Unprotected(survey.View()) {
		s, ok := survey.View().Services.One(store.ByName, data.Service)
		if !ok || isTemporary(survey.View(), s) {
			continue
		}
		for _, hidden := range data.ImageVolumes {
			found.addImageVolume(survey, s, hidden)
		}
	}
	for s := range survey.View().Services.All() {
		if isTemporary(survey.View(), s) {
			continue
		}
		found.addVolumesWithoutHome(survey, s)
		found.addPathsWithoutHome(survey, s)
	}
	return found
}

func (found *inventory) warn(what, why string) {
	found.warnings = append(found.warnings, what+" is not in the backup: "+why)
}

// addImageVolume adds the anonymous volume at a VOLUME path. It has the settings of the volume above it.
func (found *inventory) addImageVolume(survey *volumes.Survey, s *api.Service, hidden api.ImageVolume) {
	above := survey.Volume(hidden.Mount)
	_, mustKeep := api.MountToKeep(&s.Spec, hidden.Path)
	switch {
	case above != nil && above.Settings().NoBackup:
	case mustKeep || slices.Contains(found.names, hidden.Mount):
		found.anonymous = append(found.anonymous, fmt.Sprintf("the data of service %s at %s, which is in an anonymous volume of its image: %s",
			s.Spec.Name, hidden.Path, hidden.Remedy()))
	default:
		found.warn(fmt.Sprintf("the data of service %s at %s", s.Spec.Name, hidden.Path), "it is in an anonymous volume of the image")
	}
}

// addVolumesWithoutHome adds the volumes of a service that each node has for itself, unless they are declared disposable.
func (found *inventory) addVolumesWithoutHome(survey *volumes.Survey, s *api.Service) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		settings, _ := api.ReadVolumeSettings(m.Labels)
		isInMemory := m.Local && m.HostPath == ""
		isDisposable := settings.NoBackup || settings.NoHome || isInMemory || api.HasNoHome(s.Spec.Labels, m.Target)
		isListed := slices.ContainsFunc(found.unsaved, func(f failure) bool { return f.name == m.Name })
		switch {
		case isDisposable || isListed || survey.Volume(m.Name) != nil || orchestrator.RequestsHome(survey.View(), s, m):
		case m.Homeless != "":
			found.warn("volume "+m.Source, m.Homeless)
		default:
			why := fmt.Sprintf(`it has no home node: choose the node with its data with "shoal volume update --home NODE %s", `+
				"or give the volume the label %s=false", m.Name, api.BackupLabel)
			found.unsaved = append(found.unsaved, failure{m.Name, why})
		}
	}
}

// addPathsWithoutHome warns about the bind mounts of a service that a new server would not have.
func (found *inventory) addPathsWithoutHome(survey *volumes.Survey, s *api.Service) {
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil {
		return
	}
	for _, m := range c.Mounts {
		source := path.Clean(m.Source)
		if m.Type != mount.TypeBind || !api.MayHoldData(source) || api.HasNoHome(s.Spec.Labels, m.Target) {
			continue
		}
		i := slices.IndexFunc(survey.Volumes, func(u *volumes.Use) bool { return u.IsHostPath() && api.PathContains(u.HostPath, source) })
		what := fmt.Sprintf("host path %s of service %s", source, s.Spec.Name)
		switch {
		case i < 0 && m.ReadOnly:
			found.warn(what, "it is read-only, so it counts as a part of the server")
		case i < 0:
			found.warn(what, "it has no home node")
		case survey.Volumes[i].State == api.VolumeShared:
			found.warn(what, "it is a network file system, a socket or a device")
		default:
			if _, isElsewhere := survey.Volumes[i].Elsewhere[s.Spec.Name]; isElsewhere {
				found.warn(what, "the service uses it on another node than its home node")
			}
		}
	}
}
