package api

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// LeftBehindPrefix starts the note about data that stays behind on a node. Programs use ReasonDataLeftBehind.
const LeftBehindPrefix = "a task that starts on another node does not find the data of "

// UnprotectedData describes data of a service that does not move with the service's tasks.
type UnprotectedData struct {
	Service string
	// LeftBehind names bind mounts and volumes whose data stays on the node of the task that wrote it.
	LeftBehind []string `json:",omitempty"`
	// ImageVolumes lists anonymous volumes from the image, whose data is lost whenever a task is replaced.
	ImageVolumes []ImageVolume `json:",omitempty"`
}

// WritesMounts reports whether a service has a writable bind mount or named volume.
func WritesMounts(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Source != "" && !m.ReadOnly })
}

// WrittenBinds returns the host paths that a service mounts with write access.
func WrittenBinds(spec *swarm.ServiceSpec) (sources []string) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	for _, m := range c.Mounts {
		isBind := m.Type == mount.TypeBind || m.Type == ""
		if isBind && !m.ReadOnly && !slices.Contains(sources, m.Source) {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// VolumeHostPath returns the host directory or block device that a volume's options refer to, or "" if they
// refer to neither. Unlike a network share, such a volume has different data on each node.
func VolumeHostPath(driver string, options map[string]string) string {
	if driver != "" && driver != "local" {
		return ""
	}
	flags, device := strings.Split(options["o"], ","), options["device"]
	if slices.Contains(flags, "bind") || slices.Contains(flags, "rbind") || strings.HasPrefix(device, "/dev/") {
		return device
	}
	return ""
}

// MayHoldData reports whether a host path may hold a service's data. Sockets and the host's system
// directories do not count, because they are mounted to access the node that the task runs on.
func MayHoldData(hostPath string) bool {
	hostPath = path.Clean(hostPath)
	if !path.IsAbs(hostPath) || hostPath == "/" || IsScratchPath(hostPath) || path.Ext(hostPath) == ".sock" || path.Ext(hostPath) == ".socket" {
		return false
	}
	system := []string{
		"/proc",
		"/sys",
		"/lib/modules",
		"/etc/localtime",
		"/etc/timezone",
		"/etc/hosts",
		"/etc/hostname",
		"/etc/machine-id",
	}
	return !slices.ContainsFunc(system, func(dir string) bool { return strings.HasPrefix(hostPath+"/", dir+"/") })
}

// IsHostDirectory reports whether a clean, absolute path also has files of the host's own programs and users, so that
// no stack can be its only writer.
func IsHostDirectory(hostPath string) bool {
	trees := []string{
		"/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/sbin", "/usr/bin", "/usr/lib", "/usr/sbin",
		"/var/lib/containerd", "/var/lib/docker", "/var/lib/shoal", "/var/log", "/var/mail", "/var/spool",
	}
	parents := []string{
		"/home", "/media", "/mnt", "/opt", "/root", "/srv", "/usr", "/usr/local", "/usr/local/bin", "/usr/share",
		"/var", "/var/cache", "/var/lib",
	}
	userSettings := []string{".aws", ".config", ".docker", ".gnupg", ".kube", ".local", ".ssh"}
	if slices.Contains(userSettings, path.Base(hostPath)) {
		hostPath = path.Dir(hostPath)
	}
	isInTree := slices.ContainsFunc(trees, func(dir string) bool { return PathContains(dir, hostPath) })
	return hostPath == "/" || isInTree || slices.Contains(parents, hostPath) || path.Dir(hostPath) == "/home"
}
