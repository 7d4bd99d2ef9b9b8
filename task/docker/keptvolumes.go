package docker

import (
	"cmp"
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// labelImageVolumes marks a container whose VOLUME paths were checked when it was created. Its anonymous volumes are
// disposable, whereas those of other containers may have the only copy of a service's data.
const labelImageVolumes = "com.shoal.image-volumes-checked"

// keepImageVolumes mounts a named volume at each VOLUME path of the image whose data must outlast the container; see
// api.MountToKeep.
func (e *Executor) keepImageVolumes(ctx context.Context, c *client.Client, s *api.NodeState, a *api.Assignment, cc *compiled) error {
	spec := &a.Revision.Spec
	if !api.WritesMounts(spec) && !api.HasComposeRules(spec.Labels) {
		return nil
	}
	image, err := c.ImageInspect(ctx, cc.config.Image)
	if err != nil {
		return translateError(err)
	}
	for _, target := range declaredVolumes(image) {
		cc.config.Labels[labelImageVolumes] = "true"
		target = path.Clean(target)
		m, ok := api.MountToKeep(spec, target)
		isMounted := slices.ContainsFunc(cc.host.Mounts, func(own mount.Mount) bool { return path.Clean(own.Target) == target })
		// A one-off task gets new anonymous volumes, as with "docker compose run".
		if !ok || isMounted || a.Task.OneOff != nil && api.IsAnonymousVolume(api.MountLabels(m)) {
			continue
		}
		// The service may have been scaled up since the revision was made, and its replicas must not share the volume.
		named := api.WithMounts(*spec, []mount.Mount{m})
		if a.Task.Slot > 1 && !api.VolumeMounts(a.Task.ServiceID, &named, a.Task.Slot)[0].PerSlot {
			continue
		}
		filled, err := api.PlaceholdersOf(spec, a.Task, s.Node).Fill(named.TaskTemplate.ContainerSpec)
		if err != nil {
			return refuse("%s", oneLine(err.Error()))
		}
		m = filled.Mounts[0]
		earlier, err := e.earlierVolume(ctx, a, cc.host.Mounts, target)
		if err != nil {
			return err
		}
		m.Source = cmp.Or(earlier, m.Source)
		if earlier == "" {
			m.VolumeOptions.DriverConfig = &mount.Driver{Name: "local", Options: map[string]string{api.PruneGuardOption: api.PruneGuardValue}}
		}
		cc.host.Mounts = append(slices.Clip(cc.host.Mounts), m)
	}
	return nil
}

// earlierVolume returns the anonymous volume that the last container of a task's slot had at a path, or "". The task
// continues with that volume, unless it mounts other data above the path.
func (e *Executor) earlierVolume(ctx context.Context, a *api.Assignment, mounts []mount.Mount, target string) (string, error) {
	found, err := e.conn.find(ctx, labelServiceID+"="+a.Task.ServiceID)
	if err != nil {
		return "", err
	}
	slot := a.Revision.Spec.Name + "." + strconv.Itoa(max(a.Task.Slot, 1)) + "."
	var last container.Summary
	for _, c := range found { // The engine lists the newest container first, and reports only whole seconds.
		if strings.HasPrefix(c.Labels[labelTaskName], slot) && c.State != container.StateCreated && c.Created > last.Created {
			last = c
		}
	}
	parent, hasParent := enclosingMount(mounts, target)
	isSameData := !hasParent || parent.Source == "" || slices.ContainsFunc(last.Mounts, func(m container.MountPoint) bool {
		return m.Name == parent.Source || m.Source == path.Clean(parent.Source)
	})
	if name := volumesByPath(last.Mounts)[target]; isSameData && api.IsEngineVolumeName(name) {
		return name, nil
	}
	return "", nil
}

// hasDataToKeep reports whether the anonymous volumes of a container must survive its removal. That holds if the cluster
// has adopted one of them, or may still do so.
func hasDataToKeep(in *container.InspectResponse) bool {
	if in.ContainerJSONBase == nil || in.HostConfig == nil || in.Config == nil {
		return false
	}
	nested, requested := imageVolumes(in), requestedMounts(in.HostConfig)
	return slices.ContainsFunc(in.Mounts, func(m container.MountPoint) bool {
		target := path.Clean(m.Destination)
		isRequested := slices.ContainsFunc(requested, func(r mount.Mount) bool { return path.Clean(r.Target) == target })
		if m.Type != mount.TypeVolume || isRequested {
			return false
		}
		if _, err := os.Stat(filepath.Join(filepath.Dir(m.Source), task.VolumeRecordFile)); err == nil {
			return true
		}
		isNested := slices.ContainsFunc(nested, func(v api.ImageVolume) bool { return v.Path == target })
		return isNested && in.Config.Labels[labelImageVolumes] == ""
	})
}
