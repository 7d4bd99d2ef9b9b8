package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	pathpkg "path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// mounts converts the volumes entries of a service, followed by its tmpfs entries.
func (c converter) mounts(path string, s types.ServiceConfig) ([]mount.Mount, error) {
	var list []mount.Mount
	var wrong []error
	taken := map[string]bool{}
	add := func(m mount.Mount, where string) error {
		if !pathpkg.IsAbs(m.Target) {
			return c.checker.errorAt(where, "the mount target %q is not an absolute path in the container: %s", m.Target, absoluteHint(m.Target))
		}
		if taken[m.Target] {
			return c.checker.errorAt(where, "another mount already uses the target %s", m.Target)
		}
		taken[m.Target] = true
		list = append(list, m)
		return nil
	}
	for i, v := range c.arranged(path, s.Volumes) {
		as := c.checker.mounts[path+" "+pathpkg.Clean(v.Target)]
		where := cmp.Or(as.where, fmt.Sprintf("%s.volumes[%d]", path, i))
		m, err := c.mount(where, v)
		if as.bind && m.Type == mount.TypeBind && m.BindOptions == nil {
			m.BindOptions = &mount.BindOptions{}
		}
		if err == nil {
			err = add(m, where)
		}
		wrong = append(wrong, err)
	}
	for i, line := range s.Tmpfs {
		where := fmt.Sprintf("%s.tmpfs[%d]", path, i)
		m, err := tmpfs(line)
		if err != nil {
			wrong = append(wrong, c.checker.errorAt(where, "%v", err))
			continue
		}
		wrong = append(wrong, add(m, where))
	}
	return list, errors.Join(wrong...)
}

func absoluteHint(target string) string {
	if len(target) > 1 && target[1] == ':' {
		return "a single letter before a colon is read as a Windows drive: give the volume a longer name, or use the long syntax"
	}
	return "write " + pathpkg.Join("/", target)
}

// arranged returns a service's volumes with their targets as written in the Compose file. If the list is
// merged from several files, the volumes are sorted by target, as docker stack deploy does, and only the last
// volume for each target is kept.
func (c converter) arranged(path string, list []types.ServiceVolumeConfig) []types.ServiceVolumeConfig {
	volumes := slices.Clone(list)
	last := map[string]int{}
	for i, v := range volumes {
		clean := pathpkg.Clean(v.Target)
		volumes[i].Target = cmp.Or(c.checker.mounts[path+" "+clean].target, v.Target)
		last[clean] = i
	}
	if !c.checker.merged[path+".volumes"] {
		return volumes
	}
	var kept []types.ServiceVolumeConfig
	for i, v := range volumes {
		if last[pathpkg.Clean(v.Target)] == i {
			kept = append(kept, v)
		}
	}
	slices.SortStableFunc(kept, func(a, b types.ServiceVolumeConfig) int { return strings.Compare(a.Target, b.Target) })
	return kept
}

func (c converter) mount(where string, v types.ServiceVolumeConfig) (mount.Mount, error) {
	if p := c.paths[c.relativeSource(v)]; p != nil {
		return c.projectMount(where, v, p)
	}
	c.warnAboutHostPath(where, v)
	m := mount.Mount{
		Type: mount.Type(v.Type), Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly,
		Consistency: mount.Consistency(v.Consistency),
	}
	if m.Type == "" {
		m.Type = mount.TypeVolume
	}
	if _, told := c.checker.places[where+".bind.selinux"]; v.Bind != nil && v.Bind.SELinux != "" && !told {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s: %s: the SELinux option %s is ignored: "+
			"set the SELinux label of the directory on the nodes yourself", c.checker.at(where), where, v.Bind.SELinux))
	}
	if v.Bind != nil && m.Type != mount.TypeBind && v.Bind.Propagation == "" && v.Bind.Recursive == "" {
		v.Bind = nil // The remaining bind options have no effect on this type of mount.
	}
	for _, options := range []struct {
		of    mount.Type
		given bool
	}{{mount.TypeBind, v.Bind != nil}, {mount.TypeVolume, v.Volume != nil}, {mount.TypeTmpfs, v.Tmpfs != nil}} {
		if options.given && options.of != m.Type {
			return m, c.checker.errorAt(where, "%s options are incompatible with type %s", options.of, m.Type)
		}
	}
	switch m.Type {
	case mount.TypeVolume:
		return c.volume(where, v, m)
	case mount.TypeBind:
		if v.Source == "" {
			return m, c.checker.errorAt(where, "invalid bind source, source cannot be empty")
		}
		if err := c.checkHostPath(where, v.Source); err != nil {
			return m, err
		}
		return c.bind(where, v, m)
	case mount.TypeTmpfs:
		if v.Source != "" {
			return m, c.checker.errorAt(where, "invalid tmpfs source, source must be empty")
		}
		if v.Tmpfs != nil {
			m.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: int64(v.Tmpfs.Size), Mode: os.FileMode(v.Tmpfs.Mode)}
		}
		return m, nil
	}
	return m, c.checker.errorAt(where, "volumes of type %s are not supported", m.Type)
}

// volume fills in the source and options for the mount of a named or anonymous volume.
func (c converter) volume(where string, v types.ServiceVolumeConfig, m mount.Mount) (mount.Mount, error) {
	if v.Source == "" {
		return m, nil
	}
	config, ok := c.model.Volumes[v.Source]
	if !ok {
		return m, c.undefined(where, "volume", v.Source)
	}
	m.VolumeOptions = &mount.VolumeOptions{}
	if v.Volume != nil {
		m.VolumeOptions.NoCopy, m.VolumeOptions.Subpath = v.Volume.NoCopy, v.Volume.Subpath
	}
	switch {
	case config.Name != "":
		m.Source = config.Name
	case !bool(config.External):
		m.Source = scope(c.stack, v.Source)
	}
	if config.External {
		return m, nil
	}
	labels := maps.Clone(map[string]string(config.Labels))
	if v.Volume != nil && len(v.Volume.Labels) > 0 {
		if labels == nil {
			labels = map[string]string{}
		}
		maps.Copy(labels, v.Volume.Labels)
	}
	m.VolumeOptions.Labels = withStackLabel(c.stack, labels)
	if path, ok := boundDirectory(config); ok {
		if err := c.checkHostPath("volumes."+v.Source+".driver_opts.device", path); err != nil {
			return m, err
		}
	}
	if config.Driver != "" || config.DriverOpts != nil {
		m.VolumeOptions.DriverConfig = &mount.Driver{Name: config.Driver, Options: config.DriverOpts}
	}
	return m, nil
}

func (c converter) bind(where string, v types.ServiceVolumeConfig, m mount.Mount) (mount.Mount, error) {
	if v.Bind == nil {
		return m, nil
	}
	options := mount.BindOptions{Propagation: mount.Propagation(v.Bind.Propagation)}
	switch v.Bind.Recursive {
	case "", "enabled":
	case "disabled":
		options.NonRecursive = true
	case "writable":
		options.ReadOnlyNonRecursive = true
	case "readonly":
		options.ReadOnlyForceRecursive = true
	default:
		return m, c.checker.errorAt(where, "unknown value %q of recursive", v.Bind.Recursive)
	}
	if options != (mount.BindOptions{}) {
		m.BindOptions = &options
	}
	return m, nil
}

// tmpfs parses an entry of a service's tmpfs field, which is a path with options as in mount(8).
func tmpfs(line string) (mount.Mount, error) {
	target, options, _ := strings.Cut(line, ":")
	m := mount.Mount{Type: mount.TypeTmpfs, Target: target}
	if options == "" {
		return m, nil
	}
	m.TmpfsOptions = &mount.TmpfsOptions{}
	for _, option := range strings.Split(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		var err error
		switch key {
		case "size":
			m.TmpfsOptions.SizeBytes, err = parse.Size(value)
		case "mode":
			var mode uint64
			mode, err = strconv.ParseUint(value, 8, 32)
			m.TmpfsOptions.Mode = os.FileMode(mode)
		case "ro":
			m.ReadOnly = true
		case "rw", "":
		default:
			return m, fmt.Errorf("the tmpfs option %q is not supported: the supported options are size, mode, ro and rw", option)
		}
		if err != nil {
			return m, fmt.Errorf("%s: %w", option, err)
		}
	}
	return m, nil
}
