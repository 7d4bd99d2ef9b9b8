package docker

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// LocalVolumes manages the engine's volumes, and keeps requests away from file systems that hang.
type LocalVolumes struct {
	// Mounts knows the paths on this node whose file system does not respond.
	Mounts *mountcheck.Checker
	conn   *Connection
	copies *copyLocks
}

func volumeOf(v *volume.Volume) task.Volume {
	out := task.Volume{Name: v.Name, Dir: v.Mountpoint, Labels: v.Labels, Prunable: len(v.Options) == 0}
	if api.DriverKeepsData(v.Driver, v.Options) {
		out.Driver = cmp.Or(v.Options["type"], v.Driver)
		out.HostPath = api.VolumeHostPath(v.Driver, v.Options)
	}
	return out
}

// Volume returns a named volume. The error is of kind errdefs.ErrNotFound if the volume does not exist, and a
// *mountcheck.HungError if its file system does not respond.
func (lv *LocalVolumes) Volume(ctx context.Context, name string) (task.Volume, error) {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return task.Volume{}, err
	}
	if err := lv.checkMounts(ctx, mount.Mount{Type: mount.TypeVolume, Source: name}); err != nil {
		return task.Volume{}, err
	}
	v, err := c.VolumeInspect(ctx, name)
	return volumeOf(&v), translateError(err)
}

// Volumes returns all volumes of the engine's local driver.
func (lv *LocalVolumes) Volumes(ctx context.Context) ([]task.Volume, error) {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	scanned, err := lv.scanVolumes(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(scanned, isHung) {
		return lv.inspectEach(ctx, scanned)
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
func (lv *LocalVolumes) ContainerVolumes(ctx context.Context, containerID string) ([]string, error) {
	c, err := lv.conn.engine(ctx)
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

// CreateVolume returns a named volume. If the volume does not exist, it is created with the given labels and
// is protected from "docker volume prune".
func (lv *LocalVolumes) CreateVolume(ctx context.Context, name string, labels map[string]string) (task.Volume, error) {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return task.Volume{}, err
	}
	if err := lv.checkMounts(ctx, mount.Mount{Type: mount.TypeVolume, Source: name}); err != nil {
		return task.Volume{}, err
	}
	guard := map[string]string{api.PruneGuardOption: api.PruneGuardValue}
	v, err := c.VolumeCreate(ctx, volume.CreateOptions{Name: name, Labels: labels, DriverOpts: guard})
	return volumeOf(&v), translateError(err)
}

// RemoveVolume removes a named volume and its data. It fails if any container uses the volume, even a stopped
// container.
func (lv *LocalVolumes) RemoveVolume(ctx context.Context, name string) error {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return err
	}
	if err := c.VolumeRemove(ctx, name, false); !errdefs.IsNotFound(err) {
		return translateError(err)
	}
	return nil
}

// VolumeUsers returns the running or paused containers that mount a volume.
func (lv *LocalVolumes) VolumeUsers(ctx context.Context, name string) ([]task.VolumeUser, error) {
	among := container.ListOptions{Filters: filters.NewArgs(filters.Arg("volume", name))}
	return lv.mountUsers(ctx, among, func(m container.MountPoint) bool { return m.Name == name })
}

// mountUsers returns the running or paused containers that have a matching mount.
func (lv *LocalVolumes) mountUsers(
	ctx context.Context, among container.ListOptions, matches func(container.MountPoint) bool,
) (users []task.VolumeUser, err error) {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.ContainerList(ctx, among)
	if err != nil {
		return nil, translateError(err)
	}
	for _, s := range found {
		in, err := lv.copies.inspectDuringCopy(ctx, c, s.ID)
		if errdefs.IsNotFound(err) || err == nil && in.State.Pid == 0 {
			continue
		}
		if err != nil {
			return nil, translateError(err)
		}
		if !slices.ContainsFunc(in.Mounts, matches) {
			continue
		}
		writes := !in.State.Paused && slices.ContainsFunc(in.Mounts, func(m container.MountPoint) bool { return m.RW && matches(m) })
		taskID := cmp.Or(s.Labels[labelTaskID], hookOwner(s.Labels))
		users = append(users, task.VolumeUser{
			ID: s.ID, Name: strings.TrimPrefix(in.Name, "/"), TaskID: taskID, PID: in.State.Pid, Writes: writes,
		})
	}
	return users, nil
}

// CheckRunning returns an error of kind errdefs.ErrUnavailable if the engine has stopped, or is stopping.
func (lv *LocalVolumes) CheckRunning(ctx context.Context) error { return lv.conn.checkRunning(ctx) }

// RootDir returns the Docker Engine's data directory, such as /var/lib/docker.
func (lv *LocalVolumes) RootDir(ctx context.Context) (string, error) {
	c, err := lv.conn.engine(ctx)
	if err != nil {
		return "", err
	}
	info, err := c.Info(ctx)
	return info.DockerRootDir, translateError(err)
}

// Shell runs a shell command line in a task's container. If the command fails, the error includes the end of
// its output.
func (cm *Commands) Shell(ctx context.Context, taskID, line string) error {
	x, err := cm.Exec(ctx, taskID, api.ExecOptions{Cmd: []string{"/bin/sh", "-c", line}})
	if err != nil {
		return err
	}
	defer x.Close()
	defer context.AfterFunc(ctx, x.Close)() // Closing the exec session on cancellation interrupts a blocked read.
	var stdout, stderr outputTail
	if err := x.Output(&stdout, &stderr); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	code, err := x.Result(ctx)
	if err != nil || code == 0 {
		return err
	}
	filter := cm.files.outputFilter(ctx, taskID)
	return fmt.Errorf("exit code %d: %s", code, cmp.Or(oneLine(stderr.filtered(filter)), oneLine(stdout.filtered(filter)), "no output"))
}

const maxOutputTail = 300

// outputTail is an io.Writer that keeps only the last maxOutputTail bytes written to it.
type outputTail []byte

func (w *outputTail) Write(p []byte) (int, error) {
	all := append(*w, p[max(0, len(p)-maxOutputTail):]...)
	*w = all[max(0, len(all)-maxOutputTail):]
	return len(p), nil
}

// hasPruneGuard reports whether a volume has the driver option that protects it from "docker volume prune".
func hasPruneGuard(v *volume.Volume) bool {
	return v.Options[api.PruneGuardOption] == api.PruneGuardValue
}

// measureGuardedVolumes returns the volumes that are protected from "docker volume prune", with their sizes.
// It measures the sizes itself, because the engine's disk usage report omits volumes that have driver
// options.
func measureGuardedVolumes(ctx context.Context, c *client.Client) ([]*volume.Volume, error) {
	all, err := c.VolumeList(ctx, volume.ListOptions{})
	if err != nil {
		return nil, err
	}
	var guarded []*volume.Volume
	byName := map[string]*volume.Volume{}
	for _, v := range all.Volumes {
		if hasPruneGuard(v) && !api.DriverKeepsData(v.Driver, v.Options) {
			v.UsageData = &volume.UsageData{Size: treeSize(ctx, v.Mountpoint), RefCount: 1}
			guarded = append(guarded, v)
			byName[v.Name] = v
		}
	}
	if len(guarded) == 0 {
		return nil, nil
	}
	unused, err := c.VolumeList(ctx, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("dangling", "true"))})
	if err != nil {
		return nil, err
	}
	for _, v := range unused.Volumes {
		if g := byName[v.Name]; g != nil {
			g.UsageData.RefCount = 0
		}
	}
	return guarded, ctx.Err()
}

// treeSize adds up the sizes of the files in a directory. Files that cannot be read do not count.
func treeSize(ctx context.Context, dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return ctx.Err()
		}
		if info, err := entry.Info(); err == nil {
			size += info.Size()
		}
		return ctx.Err()
	})
	return size
}
