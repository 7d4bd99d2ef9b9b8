package console

import (
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// serviceStorage is the section "Volumes" on a service's page.
type serviceStorage struct {
	Mounts  []mount.Mount
	Volumes []volumeRow
	Error   string
}

// storageOf makes no request for a service without mounts.
func (v *visit) storageOf(s swarm.Service) (storage serviceStorage) {
	container := s.Spec.TaskTemplate.ContainerSpec
	if container == nil || len(container.Mounts) == 0 {
		return storage
	}
	rows, err := v.volumeRows(func(volume api.VolumeStatus) bool { return slices.Contains(volume.Services, s.Spec.Name) })
	if err != nil {
		storage.Error = plain(err)
	}
	storage.Mounts = container.Mounts
	storage.Volumes = rows
	// A service can have a volume for each replica. Most of them then show the size of their last replication.
	for _, row := range rows[:min(len(rows), fewRows)] {
		v.measureVolume(row.VolumeStatus)
	}
	return storage
}
