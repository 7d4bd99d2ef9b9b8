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
	// uid and gid are the host's IDs for root in a container.
	uid, gid int
	remapped bool // by the engine's userns-remap
	selinux  bool // files need the container's label to be readable there
}

// mapped is how many users and groups of a container exist on a host with userns-remap:
// what useradd allocates for the engine's user in /etc/subuid.
const mapped = 65536

// fileHost returns how the engine treats host files. It asks at most once per connection,
// and not after Describe: an engine runs several programs to describe itself, which delays a start
// by 30 to 120 ms.
func (e *Executor) fileHost(ctx context.Context, c *client.Client) (fileHost, error) {
	if on := e.hostFiles.Load(); on != nil {
		return *on, nil
	}
	info, err := c.Info(ctx)
	if err != nil {
		return fileHost{}, translateError(err)
	}
	on, err := fileHostOf(&info)
	if err == nil {
		e.hostFiles.Store(&on)
	}
	return on, err
}

// fileHostOf returns how an engine with this description treats host files.
func fileHostOf(info *system.Info) (h fileHost, err error) {
	options, err := system.DecodeSecurityOptions(info.SecurityOptions)
	if err != nil {
		return h, fmt.Errorf("the engine's security options: %w", err)
	}
	has := func(name string) bool {
		return slices.ContainsFunc(options, func(o system.SecurityOpt) bool { return o.Name == name })
	}
	h.selinux = has("selinux")
	if h.remapped = has("userns"); !h.remapped {
		return h, nil
	}
	// Such an engine uses a directory for each mapping, named after the IDs of root.
	root := filepath.Base(info.DockerRootDir)
	if _, err := fmt.Sscanf(root, "%d.%d", &h.uid, &h.gid); err != nil {
		return h, refuse("secrets and configs: the engine uses userns-remap, but its directory %s does not tell with which users", info.DockerRootDir)
	}
	return h, nil
}

// own converts the owners of the files to the host's IDs.
func (h fileHost) own(files []file) error {
	if !h.remapped {
		return nil
	}
	for i := range files {
		f := &files[i]
		if f.uid >= mapped || f.gid >= mapped {
			return refuse("file %s: its owner %d:%d does not exist in containers of this engine, which uses userns-remap", f.target, f.uid, f.gid)
		}
		f.uid, f.gid = f.uid+h.uid, f.gid+h.gid
	}
	return nil
}

// labelFiles sets the SELinux label of a container's files to the container's, which
// the engine chooses when it creates the container. Unconfined containers have none.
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
