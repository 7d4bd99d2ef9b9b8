package docker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/client"
)

// fileHost describes how an engine treats host files that are mounted into containers.
type fileHost struct {
	// uid and gid are the host user and group IDs that root in a container maps to.
	uid, gid int
	remapped bool // the engine uses userns-remap
	selinux  bool // mounted files need the container's SELinux label to be readable in the container
}

// remappedIDCount is the number of user and group IDs that are available in a container when the engine uses
// userns-remap. It is the size of the range that useradd allocates for the engine's user in /etc/subuid.
const remappedIDCount = 65536

// fileHost returns how the engine treats files mounted from the host.
func (cn *Connection) fileHost(ctx context.Context) (fileHost, error) {
	info, err := cn.cachedInfo(ctx)
	if err != nil {
		return fileHost{}, err
	}
	return fileHostOf(info)
}

// fileHostOf derives from an engine's system info how the engine treats files mounted from the host.
func fileHostOf(info *system.Info) (h fileHost, err error) {
	options, err := system.DecodeSecurityOptions(info.SecurityOptions)
	if err != nil {
		return h, fmt.Errorf("the engine's security options: %w", err)
	}
	has := func(name string) bool {
		return slices.ContainsFunc(options, func(o system.SecurityOpt) bool { return o.Name == name })
	}
	h.selinux = has("selinux")
	h.remapped = has("userns")
	if !h.remapped {
		return h, nil
	}
	// An engine with userns-remap uses a separate data directory for each mapping, named after the host user
	// and group IDs of the container's root user.
	root := filepath.Base(info.DockerRootDir)
	if _, err := fmt.Sscanf(root, "%d.%d", &h.uid, &h.gid); err != nil {
		return h, refuse("secrets and configs: the Docker engine uses userns-remap, but the user mapping cannot be read from its directory %s", info.DockerRootDir)
	}
	return h, nil
}

// own converts the owners of the files from container user and group IDs to host IDs, if the engine uses
// userns-remap.
func (h fileHost) own(files []file) error {
	if !h.remapped {
		return nil
	}
	for i := range files {
		f := &files[i]
		if f.uid >= remappedIDCount || f.gid >= remappedIDCount {
			return refuse("file %s: its owner %d:%d does not exist in containers of this engine, which uses userns-remap", f.target, f.uid, f.gid)
		}
		f.uid, f.gid = f.uid+h.uid, f.gid+h.gid
	}
	return nil
}

// labelFiles gives the files mounted into a container the container's SELinux label. The engine chooses that
// label when it creates the container. Unconfined containers have no label.
func labelFiles(ctx context.Context, c *client.Client, id, taskID string, stores []*fileStore) error {
	in, err := c.ContainerInspect(ctx, id)
	if err != nil {
		return translateError(err)
	}
	if in.MountLabel == "" {
		return nil
	}
	for _, fs := range stores {
		if err := fs.label(taskID, in.MountLabel); err != nil {
			return err
		}
	}
	return nil
}
