package docker

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// writtenVolumes returns the names of the volumes, and the host paths, that a container mounts with write access.
func writtenVolumes(mounts []container.MountPoint) (names []string) {
	for _, m := range mounts {
		if m.Type == mount.TypeVolume && m.RW {
			names = append(names, m.Name)
		} else if m.Type == mount.TypeBind && m.RW {
			names = append(names, m.Source)
		}
	}
	return names
}

// volumesByPath returns the names of the volumes that a container mounts, by their paths in the container.
func volumesByPath(mounts []container.MountPoint) (names map[string]string) {
	for _, m := range mounts {
		if m.Type != mount.TypeVolume {
			continue
		}
		if names == nil {
			names = map[string]string{}
		}
		names[path.Clean(m.Destination)] = m.Name
	}
	return names
}

// imageVolumes returns the anonymous volumes that the engine created for the image's VOLUME instructions
// below a writable named volume or bind mount. It skips anonymous volumes that the service spec requests,
// because these are intentional.
func imageVolumes(in *container.InspectResponse) (all []api.ImageVolume) {
	if in.HostConfig == nil {
		return nil
	}
	for _, m := range in.Mounts {
		if m.Type != mount.TypeVolume {
			continue
		}
		at := path.Clean(m.Destination)
		above, found := enclosingMount(requestedMounts(in.HostConfig), at)
		if !found || path.Clean(above.Target) == at || above.Source == "" || above.ReadOnly {
			continue
		}
		all = append(all, api.ImageVolume{Path: at, Mount: above.Source})
	}
	slices.SortFunc(all, func(a, b api.ImageVolume) int { return strings.Compare(a.Path, b.Path) })
	return all
}

// enclosingMount returns the mount at a path, or else the nearest one above the path.
func enclosingMount(mounts []mount.Mount, at string) (nearest mount.Mount, found bool) {
	longest := 0
	for _, m := range mounts {
		target := path.Clean(m.Target)
		if len(target) > longest && strings.HasPrefix(at+"/", target+"/") {
			nearest, longest = m, len(target)
		}
	}
	return nearest, longest > 0
}
