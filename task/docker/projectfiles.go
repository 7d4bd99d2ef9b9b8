package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/projectfiles"
)

// projectMounts connects the store of project files to the containers that mount these files.
type projectMounts struct {
	conn  *Connection
	dir   string
	store *projectfiles.Store
	log   *zap.Logger
}

// projectsDir returns the directory for the files of Compose projects, or "" if the daemon has no data directory.
func projectsDir(stateDir string) string {
	dir, err := filepath.Abs(filepath.Join(stateDir, "projects"))
	if stateDir == "" || err != nil {
		return ""
	}
	return dir
}

// sharedLabel is the SELinux label that lets all containers use a file, as the mount option z does.
const sharedLabel = "system_u:object_r:container_file_t:s0"

// mount unpacks the task's project files, and adds them to the container's mounts. The caller must call
// release, also after an error, once the container exists or its creation has failed.
func (pm *projectMounts) mount(
	ctx context.Context, s *api.NodeState, a *api.Assignment, host *container.HostConfig,
) (warnings []api.Note, release func(), err error) {
	var releases []func()
	release = func() {
		for _, one := range releases {
			one()
		}
	}
	spec := &a.Revision.Spec
	mounts := api.ProjectMounts(spec.Labels)
	if len(mounts) == 0 {
		return nil, release, nil
	}
	on, err := pm.prepareDir(ctx)
	if err != nil {
		return nil, release, err
	}
	// Inner mounts come first, so that an outer mount knows whether each is a file or a directory.
	slices.SortStableFunc(mounts, func(a, b api.ProjectMount) int { return len(b.Target) - len(a.Target) })
	for _, m := range mounts {
		request := projectRequest(a, m)
		request.IDs = projectfiles.IDMap{UID: on.uid, GID: on.gid}
		request.Nested = mountsInside(host.Mounts, m.Target)
		if request.Archive, err = projectArchive(s, spec.TaskTemplate.ContainerSpec, m); err != nil {
			return nil, release, err
		}
		made, done, err := pm.store.Prepare(request)
		releases = append(releases, done)
		if errors.Is(err, content.ErrDamaged) {
			// The store has removed the blob, so the next attempt downloads it again.
			return nil, release, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("project files %s: %v", m.Source, err))
		}
		if errors.Is(err, projectfiles.ErrInvalid) {
			return nil, release, refuse("project files %s: %v", m.Source, err)
		}
		if err != nil {
			return nil, release, fmt.Errorf("project files %s: %w", m.Source, err)
		}
		if made.Warning.Text != "" && !slices.Contains(warnings, made.Warning) {
			warnings = append(warnings, made.Warning)
		}
		// The label is user input. Writes to an unwritten copy would reach other services, and would not be kept.
		readOnly := m.ReadOnly || m.Unwritten
		host.Mounts = append(slices.Clip(host.Mounts), mount.Mount{Type: mount.TypeBind, Source: made.Path, Target: m.Target, ReadOnly: readOnly})
	}
	return warnings, release, nil
}

// projectRequest says which folder and volume a task's mount uses.
func projectRequest(a *api.Assignment, m api.ProjectMount) projectfiles.Request {
	// The managers have checked that the service may use its stack's name.
	stack := a.Revision.Spec.Labels[api.StackLabel]
	r := projectfiles.Request{Folder: api.ProjectFolder(stack, a.Task.ServiceID, m), Mount: m}
	if stack == "" || m.Unwritten {
		return r
	}
	r.Volume = api.ProjectFilesName(stack, m)
	for _, v := range a.Task.HomeVolumes() {
		if v.Name == r.Volume {
			r.IsHome = true
			r.Arriving = v.Arriving
		}
	}
	if files := a.Task.Data().Files; files != nil {
		r.Barrier = files.Barriers[r.Volume]
	}
	return r
}

func (pm *projectMounts) prepareDir(ctx context.Context) (fileHost, error) {
	if pm.dir == "" {
		return fileHost{}, refuse("project files: this node has no data directory")
	}
	on, err := pm.conn.fileHost(ctx)
	if err != nil {
		return on, err
	}
	for _, dir := range pm.store.Dirs() {
		err = errors.Join(err, onDisk(dir))
		if err == nil && on.selinux {
			err = setLabel(dir, sharedLabel) // New files inherit the label of their directory.
		}
	}
	return on, err
}

func projectArchive(s *api.NodeState, spec *swarm.ContainerSpec, m api.ProjectMount) (parts []projectfiles.Part, err error) {
	source := fileSource{state: s}
	for _, r := range api.ProjectParts(spec, m) {
		if f := s.Files[r.SecretID]; f != nil && f.Content != nil {
			parts = append(parts, projectfiles.Part{Content: f.Content})
			continue
		}
		_, data, err := source.raw(api.KindSecret, r.SecretID, r.SecretName)
		if err != nil {
			return nil, err
		}
		parts = append(parts, projectfiles.Part{Data: data})
	}
	if len(parts) == 0 {
		return nil, refuse(`project files %s: the service has no secret with these files: deploy the project with "shoal up"`, m.Source)
	}
	return parts, nil
}

// mountsInside returns the mount points below a directory of a container.
func mountsInside(mounts []mount.Mount, dir string) (inside []projectfiles.Mountpoint) {
	for _, m := range mounts {
		below, ok := strings.CutPrefix(path.Clean(m.Target), path.Clean(dir)+"/")
		if !ok {
			continue
		}
		point := projectfiles.Mountpoint{Path: below}
		if m.Type == mount.TypeBind {
			info, err := os.Stat(m.Source)
			point.IsFile = err == nil && !info.IsDir()
		}
		inside = append(inside, point)
	}
	return inside
}

// activate gives a container that is about to start the files that earlier containers wrote. The caller
// must call release, also after an error, once the container has started.
func (pm *projectMounts) activate(ctx context.Context, id string) (release func(), err error) {
	var sources []string
	if pm.store.InUse() {
		err = pm.conn.do(ctx, func(c *client.Client) error {
			in, err := c.ContainerInspect(ctx, id)
			sources = mountSources(in.Mounts)
			return err
		})
	}
	release, failed := pm.store.Activate(sources)
	if failed != nil {
		return release, fmt.Errorf("project files: %w", failed)
	}
	return release, err
}

// collect removes the project files that none of the containers uses.
func (pm *projectMounts) collect(containers []container.Summary) {
	if !pm.store.InUse() {
		return
	}
	running := map[string]bool{}
	for _, c := range containers {
		for _, m := range c.Mounts {
			running[m.Source] = running[m.Source] || phase(c.State) == task.Running
		}
	}
	if err := pm.store.Collect(running); err != nil {
		pm.log.Warn("cannot remove unused project files", zap.Error(err))
	}
}

func mountSources(mounts []container.MountPoint) (sources []string) {
	for _, m := range mounts {
		sources = append(sources, m.Source)
	}
	return sources
}
