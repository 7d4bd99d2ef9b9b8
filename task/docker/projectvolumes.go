package docker

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// AllVolumes adds the volumes of written project files, which the engine does not know, to the engine's volumes. It
// implements volume.Engine, which also runs commands in the containers that use a volume.
type AllVolumes struct {
	*LocalVolumes
	*Commands
	projects *projectMounts
}

// Volume returns a named volume. The error is of kind errdefs.ErrNotFound if the volume does not exist.
func (a AllVolumes) Volume(ctx context.Context, name string) (task.Volume, error) {
	if a.projects.store.HoldsVolume(name) {
		return a.projects.store.Volume(name)
	}
	return a.LocalVolumes.Volume(ctx, name)
}

// Volumes returns all local volumes.
func (a AllVolumes) Volumes(ctx context.Context) ([]task.Volume, error) {
	ofEngine, err := a.LocalVolumes.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	ofEngine = slices.DeleteFunc(ofEngine, func(v task.Volume) bool { return a.projects.store.HoldsVolume(v.Name) })
	ofProjects, err := a.projects.store.Volumes()
	return append(ofEngine, ofProjects...), err
}

// CreateVolume returns a named volume, and creates the volume if it does not exist.
func (a AllVolumes) CreateVolume(ctx context.Context, name string, labels map[string]string) (task.Volume, error) {
	if !a.projects.store.HoldsVolume(name) {
		return a.LocalVolumes.CreateVolume(ctx, name, labels)
	}
	if _, err := a.projects.prepareDir(ctx); err != nil {
		return task.Volume{}, err
	}
	return a.projects.store.CreateVolume(name, labels)
}

// RemoveVolume removes a named volume and its data, unless a container uses the volume.
func (a AllVolumes) RemoveVolume(ctx context.Context, name string) error {
	if !a.projects.store.HoldsVolume(name) {
		return a.LocalVolumes.RemoveVolume(ctx, name)
	}
	users, err := a.VolumeUsers(ctx, name)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		err := errdefs.ErrConflict.WithMessage("volume " + name + " is in use by container " + users[0].Name)
		return api.WithReason(err, api.Reason{Code: api.ReasonVolumeInUse, Name: name})
	}
	return a.projects.store.RemoveVolume(name)
}

// VolumeUsers returns the running or paused containers that mount a volume.
func (a AllVolumes) VolumeUsers(ctx context.Context, name string) ([]task.VolumeUser, error) {
	if !a.projects.store.HoldsVolume(name) {
		return a.LocalVolumes.VolumeUsers(ctx, name)
	}
	return a.mountUsers(ctx, container.ListOptions{}, func(m container.MountPoint) bool { return a.projects.store.VolumeAt(m.Source) == name })
}
