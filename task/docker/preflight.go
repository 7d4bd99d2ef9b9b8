package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Docker Engine checks bind mount sources, the runtime name, volume drivers, and the log driver and its
// options when it creates a container. It checks devices, the command and the user only when it starts the
// container. By then a rolling update has already stopped the old task, so the node checks these settings
// beforehand. Each check rejects only what is certain to fail, because a false rejection would make the
// update impossible.

// startsLater reports whether a task should only be prepared for now and started later, like the replacement
// task in a rolling update. Other tasks start immediately, so the engine itself reports their start errors.
func startsLater(t *api.Task) bool {
	return t.DesiredState == swarm.TaskStateReady && t.OneOff == nil
}

// preflight checks a created container and returns an error if starting it would fail. The argument mounts
// holds the mounts from the service spec.
func preflight(ctx context.Context, c *client.Client, id string, mounts []mount.Mount) error {
	in, err := c.ContainerInspect(ctx, id)
	if err != nil {
		return translateError(err)
	}
	if in.ContainerJSONBase == nil || in.Config == nil || in.HostConfig == nil {
		return nil
	}
	if err := checkDevices(in.HostConfig); err != nil {
		return err
	}
	if addsFiles(in.HostConfig) || !safeToRead(&in, mounts, c.ClientVersion()) || mayMountDevice(ctx, c, &in) {
		return nil
	}
	if err := checkCommand(ctx, c, &in); err != nil {
		return err
	}
	return checkUser(ctx, c, &in)
}

// checkDevices returns an error if a container requests a device that the host does not have. Privileged
// containers are not checked, because they start even if the device is missing.
func checkDevices(host *container.HostConfig) error {
	if host.Privileged {
		return nil
	}
	for _, d := range host.Devices {
		if _, err := os.Stat(d.PathOnHost); errors.Is(err, fs.ErrNotExist) {
			return refuse("device %s does not exist on this node", d.PathOnHost)
		}
	}
	return nil
}

// addsFiles reports whether the container runtime may add files to a container when it starts. For example,
// NVIDIA's runtime adds nvidia-smi.
func addsFiles(host *container.HostConfig) bool {
	return len(host.DeviceRequests) > 0 || !slices.Contains([]string{"", "runc", "io.containerd.runc.v2"}, host.Runtime)
}

// privateReads is the API version of Docker Engine 24, the first engine that reads a container's files in a
// separate mount namespace.
const privateReads = "1.43"

// safeToRead reports whether the engine can read a container's files without side effects. For each read, the
// engine mounts all of the container's mounts while the old task is still running. A volume plugin might then
// detach the volume from the old task, and a device would be mounted on two nodes. Older engines also leak
// mounts on the host if a bind source has submounts, as / does, until no container can start:
// https://github.com/moby/moby/issues/38995.
func safeToRead(in *container.InspectResponse, mounts []mount.Mount, apiVersion string) bool {
	for _, m := range in.Mounts {
		if m.Type == mount.TypeVolume && m.Driver != "local" {
			return false
		}
	}
	for _, m := range mounts {
		if m.Type == mount.TypeBind && versions.LessThan(apiVersion, privateReads) && mayHaveSubmounts(m.Source) {
			return false
		}
		if o := m.VolumeOptions; o != nil && o.DriverConfig != nil && o.DriverConfig.Options["device"] != "" {
			return false
		}
	}
	return true
}

// mayMountDevice reports whether any volume of a container is backed by a device or cannot be inspected. It
// asks the engine, because the service spec does not include the options of a volume that was created
// beforehand, such as an external volume of a stack.
func mayMountDevice(ctx context.Context, c *client.Client, in *container.InspectResponse) bool {
	return slices.ContainsFunc(in.Mounts, func(m container.MountPoint) bool {
		if m.Type != mount.TypeVolume {
			return false
		}
		v, err := c.VolumeInspect(ctx, m.Name)
		return err != nil || v.Options["device"] != ""
	})
}

// defaultPath is the PATH of a container whose image and spec set none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// commandPaths returns the file paths at which the container runtime looks for a container's executable.
func commandPaths(program string, config *container.Config) (paths []string) {
	inWorkingDir := func(file string) string {
		if path.IsAbs(file) {
			return file
		}
		return path.Join(cmp.Or(config.WorkingDir, "/"), file)
	}
	if strings.Contains(program, "/") {
		return []string{inWorkingDir(program)}
	}
	dirs := defaultPath
	for _, variable := range config.Env {
		if value, ok := strings.CutPrefix(variable, "PATH="); ok {
			dirs = value
		}
	}
	for dir := range strings.SplitSeq(dirs, ":") {
		paths = append(paths, inWorkingDir(path.Join(dir, program)))
	}
	return paths
}

// checkCommand returns an error if the program of a container does not exist.
func checkCommand(ctx context.Context, c *client.Client, in *container.InspectResponse) error {
	// Skip paths with "..", because after a symbolic link such a path cannot be resolved from its text alone.
	if in.Path == "" || strings.Contains(in.Path, "..") {
		return nil
	}
	// Search backward, because most programs are in the last directories of PATH.
	for _, file := range slices.Backward(commandPaths(in.Path, in.Config)) {
		if mountedAtStart(in, file) {
			return nil
		}
		if _, err := c.ContainerStatPath(ctx, in.ID, file); !errdefs.IsNotFound(err) {
			return nil
		}
	}
	if strings.Contains(in.Path, "/") {
		return refuse("exec: %q: no such file or directory", in.Path)
	}
	return refuse("exec: %q: executable file not found in $PATH", in.Path)
}

// mountedAtStart reports whether a file in a container comes from a mount rather than from the image. The
// contents of a mount may still change before the container starts.
func mountedAtStart(in *container.InspectResponse, file string) bool {
	targets := []string{"/dev", "/proc", "/sys", "/sbin/docker-init"}
	for _, m := range in.Mounts {
		targets = append(targets, path.Clean(m.Destination))
	}
	return slices.ContainsFunc(targets, func(target string) bool { return file == target || strings.HasPrefix(file, target+"/") })
}

// checkUser returns an error if the user name or a group name of a container does not exist in its image.
func checkUser(ctx context.Context, c *client.Client, in *container.InspectResponse) error {
	user, group, _ := strings.Cut(in.Config.User, ":")
	group, _, _ = strings.Cut(group, ":")
	if lacksName(ctx, c, in, "/etc/passwd", user) {
		return refuse("unable to find user %s: no matching entries in passwd file", user)
	}
	for _, name := range append([]string{group}, in.HostConfig.GroupAdd...) {
		if lacksName(ctx, c, in, "/etc/group", name) {
			return refuse("unable to find group %s: no matching entries in group file", name)
		}
	}
	return nil
}

// maxNameFile limits the size of a passwd or group file that is checked.
const maxNameFile = 1 << 20

// lacksName reports whether a container's passwd or group file certainly has no entry for a name. Numeric IDs
// do not need an entry.
func lacksName(ctx context.Context, c *client.Client, in *container.InspectResponse, file, name string) bool {
	if _, err := strconv.Atoi(name); err == nil || name == "" || mountedAtStart(in, file) {
		return false
	}
	body, stat, err := c.CopyFromContainer(ctx, in.ID, file)
	if err != nil {
		return errdefs.IsNotFound(err)
	}
	defer body.Close()
	if !stat.Mode.IsRegular() || stat.Size > maxNameFile {
		return false
	}
	archive := tar.NewReader(body)
	if _, err := archive.Next(); err != nil {
		return false
	}
	text, err := io.ReadAll(io.LimitReader(archive, maxNameFile))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(text)) {
		if entry, _, _ := strings.Cut(strings.TrimSpace(line), ":"); entry == name {
			return false
		}
	}
	return true
}

// mountEscapes escapes a path in the same way as the kernel does in /proc/self/mounts.
var mountEscapes = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// mayHaveSubmounts reports whether anything is mounted below a host path. It also returns true if that cannot
// be determined.
func mayHaveSubmounts(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return true
	}
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return true
	}
	prefix := mountEscapes.Replace(strings.TrimSuffix(resolved, "/") + "/")
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 1 && strings.HasPrefix(fields[1], prefix) {
			return true
		}
	}
	return false
}
