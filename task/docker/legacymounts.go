package docker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/versions"
)

// Older engines do not support some options in HostConfig.Mounts that they do support in the fields that
// "docker run -v" and "--tmpfs" use: creating the missing source of a bind mount, and running programs from a tmpfs.

// fitsLegacyBind reports whether a mount asks for its source to be created, and can be an entry of HostConfig.Binds.
func fitsLegacyBind(m mount.Mount) bool {
	o := m.BindOptions
	return m.Type == mount.TypeBind && o != nil && o.CreateMountpoint && !o.NonRecursive && !strings.Contains(m.Source+m.Target, ":")
}

// isExecutableTmpfs reports whether exec is the only option of a tmpfs mount.
func isExecutableTmpfs(m mount.Mount) bool {
	o := m.TmpfsOptions
	return m.Type == mount.TypeTmpfs && o != nil && len(o.Options) == 1 && slices.Equal(o.Options[0], []string{"exec"})
}

// withLegacyMounts returns the host configuration to send to an engine with the given API version.
func withLegacyMounts(host *container.HostConfig, version string) *container.HostConfig {
	out := *host
	out.Mounts = nil
	for _, m := range host.Mounts {
		options := "rw"
		if m.ReadOnly {
			options = "ro"
		}
		switch {
		case fitsLegacyBind(m) && versions.LessThan(version, createMountpoint):
			if propagation := m.BindOptions.Propagation; propagation != "" {
				options += "," + string(propagation)
			}
			out.Binds = append(out.Binds, m.Source+":"+m.Target+":"+options)
		case isExecutableTmpfs(m) && versions.LessThan(version, tmpfsOptions):
			if size := m.TmpfsOptions.SizeBytes; size > 0 {
				options += fmt.Sprintf(",size=%d", size)
			}
			if mode := m.TmpfsOptions.Mode; mode != 0 {
				options += fmt.Sprintf(",mode=%o", uint32(mode))
			}
			if out.Tmpfs == nil {
				out.Tmpfs = map[string]string{}
			}
			out.Tmpfs[m.Target] = options + ",exec"
		default:
			out.Mounts = append(out.Mounts, m)
		}
	}
	return &out
}

// requestedMounts returns the mounts of a host configuration, including the bind mounts that withLegacyMounts has moved.
func requestedMounts(host *container.HostConfig) []mount.Mount {
	mounts := slices.Clone(host.Mounts)
	for _, bind := range host.Binds {
		if parts := strings.Split(bind, ":"); len(parts) == 3 {
			mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: parts[0], Target: parts[1], ReadOnly: strings.HasPrefix(parts[2], "ro")})
		}
	}
	return mounts
}
