package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"

	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/task"
)

// Executor creates no container of a task whose data is gone: the engine would give it an empty volume.
type Executor struct {
	task.Executor
	Engine Engine
}

// Create implements task.Executor.
func (e Executor) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (id, warning string, err error) {
	var notes []string
	for _, v := range a.Task.Volumes {
		if err := e.expect(ctx, v, a, s.Node.Description.Hostname); err != nil {
			return "", "", err
		}
		if v.Notice != "" {
			notes = append(notes, fmt.Sprintf("%svolume %s is %s", api.DataNotice, v.Name, v.Notice))
		}
	}
	id, warning, err = e.Executor.Create(ctx, s, withoutImageData(a))
	if warning != "" {
		notes = append(notes, warning)
	}
	return id, strings.Join(notes, "; "), err
}

func (e Executor) expect(ctx context.Context, want api.TaskVolume, a *api.Assignment, node string) error {
	found, err := e.Engine.Volume(ctx, want.Name)
	v, missing := local{found, want.Name}, errdefs.IsNotFound(err)
	switch {
	case err != nil && !missing:
		return err
	case want.Arriving && missing:
		return e.reserve(ctx, want.Name, a)
	case want.Arriving:
	case want.Expected && (missing || v.left()):
		return errors.New(api.VolumeMissing(want.Name, node))
	case !missing && exists(v.beside(leftFile)):
		return v.forgetLeft()
	}
	return nil
}

// reserve creates the volume that the engine would create for a container, but as one without data: that may
// never arrive.
func (e Executor) reserve(ctx context.Context, name string, a *api.Assignment) error {
	var labels map[string]string
	for _, m := range api.VolumeMounts(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot) {
		if m.Name == name {
			labels = m.Labels
		}
	}
	made, err := e.Engine.CreateVolume(ctx, name, labels)
	if v := (local{made, name}); err == nil && !exists(v.beside(arrivedFile)) {
		return atomicfile.Write(v.beside(leftFile), nil, 0o600)
	}
	return err
}

// withoutImageData keeps the engine from filling the volumes whose data is yet to arrive with what the
// image has at their paths.
func withoutImageData(a *api.Assignment) *api.Assignment {
	if !slices.ContainsFunc(a.Task.Volumes, func(v api.TaskVolume) bool { return v.Arriving }) {
		return a
	}
	named := api.VolumeMounts(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot)
	a = api.Clone(a)
	a.Revision = api.Clone(a.Revision)
	c := api.Clone(a.Revision.Spec.TaskTemplate.ContainerSpec)
	a.Revision.Spec.TaskTemplate.ContainerSpec, c.Mounts = c, slices.Clone(c.Mounts)
	for i, m := range c.Mounts {
		at := slices.IndexFunc(named, func(n api.VolumeMount) bool { return n.Source == m.Source })
		if m.Type == mount.TypeVolume && at >= 0 && slices.ContainsFunc(a.Task.Volumes, func(v api.TaskVolume) bool { return v.Arriving && v.Name == named[at].Name }) {
			c.Mounts[i].VolumeOptions = api.Clone(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}))
			c.Mounts[i].VolumeOptions.NoCopy = true
		}
	}
	return a
}
