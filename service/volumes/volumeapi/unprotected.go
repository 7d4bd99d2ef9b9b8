package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// The data at an image's VOLUME path stays in an anonymous volume if the service has several replicas, or if the leader
// cannot adopt that volume. See api.ImageVolume and kept.go.

// imageVolumes returns the image-declared VOLUME paths that nodes have reported for the given tasks. A task
// that is no longer running counts only if it has the service's current revision, as is the case for a job
// between two runs.
func imageVolumes(tasks []*api.Task, services ...*api.Service) (all []api.ImageVolume) {
	for _, t := range tasks {
		current := slices.ContainsFunc(services, func(s *api.Service) bool { return s.Revision == t.Revision })
		live := scheduler.Wanted(t) && !api.Terminal(t.Status.State)
		if t.OneOff != nil || !current && !live {
			continue
		}
		reported := api.ImageVolumesIn(t.Warnings())
		for _, s := range services {
			if s.ID == t.ServiceID {
				reported = append(reported, unadopted(t, s)...)
				reported = slices.DeleteFunc(reported, func(found api.ImageVolume) bool {
					m, _ := api.MountAt(&s.Spec, found.Path) // An exited task keeps its warning after the adoption.
					return api.MountLabels(m)[api.KeptVolumeLabel] != "" || api.HasNoHome(s.Spec.Labels, found.Path)
				})
			}
		}
		for _, found := range reported {
			if !slices.Contains(all, found) {
				all = append(all, found)
			}
		}
	}
	slices.SortFunc(all, func(a, b api.ImageVolume) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// imageVolumeWarning explains that the data in an image-declared VOLUME is not replicated, backed up or
// moved, and how to fix that.
func imageVolumeWarning(found api.ImageVolume) string {
	return fmt.Sprintf("%s. Volume replicas, backups and moves do not include it. To keep it, %s", found, found.Remedy())
}

// unprotectedWarnings returns a warning for each path below a volume's mount points whose data is stored
// outside the volume. Volume replicas, backups and moves do not include such data.
func unprotectedWarnings(u *volumes.Use) (out []string) {
	for _, found := range imageVolumes(u.Tasks, u.Users...) {
		if found.Mount == u.Name {
			out = append(out, imageVolumeWarning(found))
		}
	}
	return out
}

// imageVolumeWarnings warns about image-declared VOLUME paths below any mount of a service, whether or not
// the mounted volume has a home node. See unprotectedWarnings.
func imageVolumeWarnings(v *store.View, s *api.Service) (out []string) {
	for _, found := range imageVolumesOfService(v, s) {
		out = append(out, imageVolumeWarning(found))
	}
	return out
}

func imageVolumesOfService(v *store.View, s *api.Service) []api.ImageVolume {
	if !mayHaveImageVolumes(s) {
		return nil
	}
	return imageVolumes(slices.Collect(v.Tasks.By(store.ByService, s.ID)), s)
}

// Unprotected lists, for all services, the data that would be lost or left behind on the old node when a task
// is replaced.
func Unprotected(v *store.View) (out []api.UnprotectedData) {
	for s := range v.Services.All() {
		if !mayHaveImageVolumes(s) {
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
