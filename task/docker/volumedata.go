package docker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"shoal/internal/api"
	"shoal/task"
)

func volumeOf(v *volume.Volume) task.Volume {
	out := task.Volume{Name: v.Name, Dir: v.Mountpoint, Labels: v.Labels, Prunable: len(v.Options) == 0}
	if api.DriverKeepsData(v.Driver, v.Options) {
		out.Driver = cmp.Or(v.Options["type"], v.Driver)
		out.HostPath = api.VolumeHostPath(v.Driver, v.Options)
	}
	return out
}

// Volume returns a named volume. The error is of kind errdefs.ErrNotFound if there is none.
func (e *Executor) Volume(ctx context.Context, name string) (task.Volume, error) {
	c, err := e.engine(ctx)
	if err != nil {
		return task.Volume{}, err
	}
	v, err := c.VolumeInspect(ctx, name)
	return volumeOf(&v), translateError(err)
}

// Volumes returns all volumes of the engine's local driver.
func (e *Executor) Volumes(ctx context.Context) ([]task.Volume, error) {
	c, err := e.engine(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.VolumeList(ctx, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("driver", "local"))})
	if err != nil {
		return nil, translateError(err)
	}
	var all []task.Volume
	for _, v := range found.Volumes {
		all = append(all, volumeOf(v))
	}
	return all, nil
}

// ContainerVolumes returns the names of the volumes that a container mounts.
func (e *Executor) ContainerVolumes(ctx context.Context, containerID string) ([]string, error) {
	c, err := e.engine(ctx)
	if err != nil {
		return nil, err
	}
	in, err := c.ContainerInspect(ctx, containerID)
	if err != nil {
		return nil, translateError(err)
	}
	var names []string
	for _, m := range in.Mounts {
		if m.Type == mount.TypeVolume {
			names = append(names, m.Name)
		}
	}
	return names, nil
}

// CreateVolume returns a named volume. If there is none, it creates one with these labels, which survives a prune.
func (e *Executor) CreateVolume(ctx context.Context, name string, labels map[string]string) (task.Volume, error) {
	c, err := e.engine(ctx)
	if err != nil {
		return task.Volume{}, err
	}
	guard := map[string]string{api.PruneGuardOption: api.PruneGuardValue}
	v, err := c.VolumeCreate(ctx, volume.CreateOptions{Name: name, Labels: labels, DriverOpts: guard})
	return volumeOf(&v), translateError(err)
}

// RemoveVolume removes a named volume with its data, unless a container has it, even a stopped one.
func (e *Executor) RemoveVolume(ctx context.Context, name string) error {
	c, err := e.engine(ctx)
	if err != nil {
		return err
	}
	if err := c.VolumeRemove(ctx, name, false); !errdefs.IsNotFound(err) {
		return translateError(err)
	}
	return nil
}

// VolumeUsers returns the containers with a process that mount a volume.
func (e *Executor) VolumeUsers(ctx context.Context, name string) (users []task.VolumeUser, err error) {
	c, err := e.engine(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("volume", name))})
	if err != nil {
		return nil, translateError(err)
	}
	for _, s := range found {
		in, err := c.ContainerInspect(ctx, s.ID)
		if errdefs.IsNotFound(err) || err == nil && in.State.Pid == 0 {
			continue
		}
		if err != nil {
			return nil, translateError(err)
		}
		writes := !in.State.Paused && slices.ContainsFunc(in.Mounts, func(m container.MountPoint) bool { return m.Name == name && m.RW })
		users = append(users, task.VolumeUser{ID: s.ID, Name: strings.TrimPrefix(in.Name, "/"), TaskID: s.Labels[labelTaskID], PID: in.State.Pid, Writes: writes})
	}
	return users, nil
}

// RootDir returns the directory with the engine's data.
func (e *Executor) RootDir(ctx context.Context) (string, error) {
	c, err := e.engine(ctx)
	if err != nil {
		return "", err
	}
	info, err := c.Info(ctx)
	return info.DockerRootDir, translateError(err)
}

// Shell runs a command line in a task's container, and returns an error with its last words unless it succeeds.
func (e *Executor) Shell(ctx context.Context, taskID, line string) error {
	x, err := e.Exec(ctx, taskID, api.ExecOptions{Cmd: []string{"/bin/sh", "-c", line}})
	if err != nil {
		return err
	}
	defer x.Close()
	defer context.AfterFunc(ctx, x.Close)() // ends a blocked read
	var stdout, stderr lastWords
	if err := x.Output(&stdout, &stderr); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	code, err := x.Result(ctx)
	if err != nil || code == 0 {
		return err
	}
	return fmt.Errorf("exit code %d: %s", code, cmp.Or(oneLine(string(stderr)), oneLine(string(stdout)), "no output"))
}

// lastWords keeps the end of what is written to it.
type lastWords []byte

func (w *lastWords) Write(p []byte) (int, error) {
	const most = 300
	all := append(*w, p[max(0, len(p)-most):]...)
	*w = all[max(0, len(all)-most):]
	return len(p), nil
}
