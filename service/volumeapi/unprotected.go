package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/scheduler"
	"shoal/service/volumes"
)

// An image's VOLUME below a mount point keeps data out of the mounted volume; see api.ImageVolume.

// imageVolumes returns what the nodes have reported about tasks. A task that has been replaced counts only
// if the service still has its revision, as a job does between two runs.
func imageVolumes(tasks []*api.Task, services ...*api.Service) (all []api.ImageVolume) {
	for _, t := range tasks {
		current := slices.ContainsFunc(services, func(s *api.Service) bool { return s.Revision == t.Revision })
		live := scheduler.Wanted(t) && !api.Terminal(t.Status.State)
		if t.OneOff != nil || !current && !live {
			continue
		}
		for _, found := range api.ImageVolumesOf(t.Status) {
			if !slices.Contains(all, found) {
				all = append(all, found)
			}
		}
	}
	slices.SortFunc(all, func(a, b api.ImageVolume) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// imageVolumeWarning describes the problem and its remedy.
func imageVolumeWarning(found api.ImageVolume) string {
	return fmt.Sprintf("%s. Volume replicas, backups and moves do not include it. To keep it, %s", found, found.Remedy())
}

// unprotectedWarnings returns a warning for each path below the volume's mount points whose data is not in
// the volume, and therefore in none of its replicas, backups and moves.
func unprotectedWarnings(u *volumes.Use) (out []string) {
	for _, found := range imageVolumes(u.Tasks, u.Users...) {
		if found.Mount == u.Name {
			out = append(out, imageVolumeWarning(found))
		}
	}
	return out
}

// imageVolumeWarnings is like unprotectedWarnings for all mounts of a service, with or without a home.
func imageVolumeWarnings(v *store.View, s *api.Service) (out []string) {
	for _, found := range imageVolumesOfService(v, s) {
		out = append(out, imageVolumeWarning(found))
	}
	return out
}

func imageVolumesOfService(v *store.View, s *api.Service) []api.ImageVolume {
	if !api.WritesMounts(&s.Spec) {
		return nil
	}
	return imageVolumes(slices.Collect(v.Tasks.By(store.ByService, s.ID)), s)
}

// Unprotected returns the data of all services that is lost or left behind when a task is replaced.
func Unprotected(v *store.View) (out []api.UnprotectedData) {
	for s := range v.Services.All() {
		if !api.WritesMounts(&s.Spec) {
			continue
		}
		data := api.UnprotectedData{Service: s.Spec.Name, LeftBehind: leftBehind(v, s), ImageVolumes: imageVolumesOfService(v, s)}
		if len(data.LeftBehind)+len(data.ImageVolumes) > 0 {
			out = append(out, data)
		}
	}
	slices.SortFunc(out, func(a, b api.UnprotectedData) int { return strings.Compare(a.Service, b.Service) })
	return out
}
