package engine

import (
	"cmp"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
)

// LocalPaths is the directory below which each host has its own files. All hosts share the other paths.
const LocalPaths = "/srv/local"

// HostPath returns where a path of the engine's host is on this machine.
func (e *Engine) HostPath(name string) string {
	if strings.HasPrefix(name, LocalPaths+"/") {
		return filepath.Join(filepath.Dir(e.cfg.Root), name)
	}
	return name
}

// checkMounts validates the mounts of a host configuration.
func (e *Engine) checkMounts(mounts []mount.Mount) error {
	targets := map[string]bool{}
	for _, m := range mounts {
		if !path.IsAbs(m.Target) {
			return invalid("invalid mount config for type %q: invalid mount path: '%s' mount path must be absolute", m.Type, m.Target)
		}
		if targets[path.Clean(m.Target)] {
			return invalid("Duplicate mount point: %s", m.Target)
		}
		targets[path.Clean(m.Target)] = true
		if m.Type != mount.TypeBind || createsSource(m) {
			continue
		}
		if _, err := os.Stat(e.HostPath(m.Source)); err != nil {
			return invalid(`invalid mount config for type "bind": bind source path does not exist: %s`, m.Source)
		}
	}
	return nil
}

func createsSource(m mount.Mount) bool {
	return m.Type == mount.TypeBind && m.BindOptions != nil && m.BindOptions.CreateMountpoint
}

// requestedMounts returns all mounts of a container in one form: Mounts, Binds, and the VOLUMEs that these do not cover.
func (c *instance) requestedMounts() []mount.Mount {
	mounts := slices.Clone(c.host.Mounts)
	for _, bind := range c.host.Binds {
		source, rest, _ := strings.Cut(bind, ":")
		target, options, _ := strings.Cut(rest, ":")
		m := mount.Mount{Type: mount.TypeVolume, Source: source, Target: target, ReadOnly: slices.Contains(strings.Split(options, ","), "ro")}
		if path.IsAbs(source) {
			m.Type = mount.TypeBind
			m.BindOptions = &mount.BindOptions{CreateMountpoint: true}
		}
		mounts = append(mounts, m)
	}
	for _, target := range slices.Sorted(maps.Keys(c.config.Volumes)) {
		_, isTmpfs := c.host.Tmpfs[target]
		if !isTmpfs && !slices.ContainsFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == path.Clean(target) }) {
			mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Target: target})
		}
	}
	return mounts
}

// registerMounts returns the mounts of a new container, and creates the volumes that do not exist.
func (e *Engine) registerMounts(c *instance) ([]Mount, error) {
	var mounts []Mount
	for _, m := range c.requestedMounts() {
		made := Mount{Type: m.Type, Target: path.Clean(m.Target), Writable: !m.ReadOnly}
		switch m.Type {
		case mount.TypeBind:
			made.Source = filepath.Clean(m.Source)
		case mount.TypeImage:
			if _, ok := e.images.find(m.Source); !ok {
				return nil, notFound("No such image: %s", shortImageName(m.Source))
			}
			made.Writable = false
		case mount.TypeVolume:
			options := cmp.Or(m.VolumeOptions, &mount.VolumeOptions{})
			driver := cmp.Or(options.DriverConfig, &mount.Driver{})
			v, err := e.ensureVolume(volume.CreateOptions{Name: m.Source, Labels: options.Labels, Driver: driver.Name, DriverOpts: driver.Options})
			if err != nil {
				return nil, err
			}
			made.Volume = v.Name
			made.Anonymous = m.Source == ""
			if dir := dataDir(v); dir != "" {
				made.Source = filepath.Join(dir, options.Subpath)
			}
		}
		mounts = append(mounts, made)
	}
	return mounts, nil
}

// dataDir returns the directory with a volume's data, or "" if the data is in memory. For a volume with a device, it is
// the device's path. The server of a network file system is ignored, so all engines share that directory.
func dataDir(v *volume.Volume) string {
	device := v.Options["device"]
	if device == "" {
		return v.Mountpoint
	}
	if _, dir, ok := strings.Cut(device, "/"); ok {
		return filepath.Clean("/" + dir)
	}
	return ""
}

// mountAll does what Docker and runc do with the mounts of a container that starts.
func (e *Engine) mountAll(c *instance) error {
	for _, m := range c.requestedMounts() {
		if _, err := os.Stat(e.HostPath(m.Source)); err == nil || !createsSource(m) {
			continue
		}
		if !e.inSandbox(e.HostPath(m.Source)) {
			return e.unsupported("creating %s, which is outside of %s", m.Source, e.cfg.Sandbox)
		}
		if err := os.MkdirAll(e.HostPath(m.Source), 0o755); err != nil {
			return internalError("error while creating mount source path '%s': %v", m.Source, err)
		}
	}
	for _, m := range c.mounts {
		if _, err := os.Stat(e.HostPath(m.Source)); err == nil || m.Source == "" {
			continue
		}
		if v := e.volumes[m.Volume]; v != nil && v.Options["device"] != "" {
			return internalError("error while mounting volume '%s': failed to mount local volume: mount %s:%[1]s, flags: 0x1000: no such file or directory",
				v.Mountpoint, v.Options["device"])
		}
		return runcError("error during container init: error mounting %q to rootfs at %q: stat %[1]s: no such file or directory", m.Source, m.Target)
	}
	return nil
}

func (e *Engine) inSandbox(dir string) bool {
	below := func(parent string) bool {
		relative, err := filepath.Rel(parent, dir)
		return err == nil && filepath.IsLocal(relative)
	}
	return below(e.cfg.Sandbox) || below(e.cfg.Root)
}
