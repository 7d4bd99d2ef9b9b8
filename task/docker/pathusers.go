package docker

import (
	"context"
	"path/filepath"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// PathUsers returns the running or paused containers that mount a host path, a part of it, or a directory above it.
// Containers that mount the host's root directory are left out, because they manage or monitor the host.
func (lv *LocalVolumes) PathUsers(ctx context.Context, hostPath string) ([]task.VolumeUser, error) {
	volumes, err := lv.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	boundTo := map[string]string{}
	for _, v := range volumes {
		boundTo[v.Name] = v.HostPath
	}
	hostPath = followLinks(lv.Mounts, hostPath)
	return lv.mountUsers(ctx, container.ListOptions{}, func(m container.MountPoint) bool {
		source := boundTo[m.Name]
		if m.Type == mount.TypeBind {
			source = m.Source
		}
		return source != "" && source != "/" && api.PathsOverlap(followLinks(lv.Mounts, source), hostPath)
	})
}

// followLinks resolves the symbolic links in a path, if the path exists and does not hang.
func followLinks(mounts *mountcheck.Checker, name string) string {
	if clean := filepath.Clean(name); mounts.Check(clean) != nil {
		return clean
	}
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return resolved
	}
	return filepath.Clean(name)
}
