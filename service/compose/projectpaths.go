package compose

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// PathsField is the top-level extension field that overrides what a relative path becomes.
const PathsField = "x-shoal-paths"

// pathKind says what a relative path becomes under ComposeSemantics.
type pathKind string

// These are the values of PathsField.
const (
	asFiles  pathKind = "files"  // The path's files are sent to the nodes.
	asSource pathKind = "source" // The path becomes asFiles, without what git ignores.
	asVolume pathKind = "volume" // The path becomes a named volume.
	asHost   pathKind = "host"   // The nodes have the path, as docker stack deploy assumes.
	asCopy   pathKind = "copy"   // The path becomes asVolume, and a new volume gets the local content.
)

// PathKinds returns the values of PathsField.
func PathKinds() []string {
	return []string{string(asFiles), string(asSource), string(asVolume), string(asCopy), string(asHost)}
}

// projectPath is a relative path that services mount.
type projectPath struct {
	name    string
	local   string // local is the path on this machine, or "" if it cannot be read here.
	where   string // where is the first field that mounts the path.
	content projectdir.Content
	written bool     // written is true if a service mounts the path with write access.
	targets []string // targets lists where containers mount the path.
	kind    pathKind
	chosen  bool // chosen is true if PathsField sets the kind.
	copies  bool // copies is true if PathsField says asCopy.
	// isSource is true if PathsField says asSource.
	isSource bool
	// volume and labels describe the volume that replaces the path if its kind is asVolume.
	volume string
	labels map[string]string
	// changes is MountedPath.Changes.
	changes map[string]string
}

// choice returns the text that a user adds to the Compose file to override the path's kind.
func (p *projectPath) choice(kind pathKind) string {
	return fmt.Sprintf(`"%s: {%s: %s}"`, PathsField, p.name, kind)
}

// hasEntries reports whether the path is a local directory that is not known to be empty.
func (p *projectPath) hasEntries() bool {
	return p.content == projectdir.Folder || p.content == projectdir.Ignored || p.content == projectdir.Unreadable
}

// defaultKind decides what a path becomes from its local content alone.
func (p *projectPath) defaultKind() pathKind {
	switch p.content {
	case projectdir.File, projectdir.Folder, projectdir.Special:
		return asFiles
	case projectdir.Ignored:
		// No container could fill a volume that all services only read. Such a directory holds build output or keys.
		if !p.written {
			return asFiles
		}
	}
	return asVolume
}

func (p *Project) projectDir() projectdir.Dir {
	return projectdir.Dir{Path: p.relative.dir, Checkout: p.remote}
}

// projectPaths finds and classifies the relative paths of a project.
func (c converter) projectPaths() (map[string]*projectPath, error) {
	if c.semantics != ComposeSemantics {
		return nil, nil
	}
	found := map[string]*projectPath{}
	// Services of inactive profiles count, too, so that a path is the same thing with every profile.
	for _, services := range []types.Services{c.model.Services, c.model.DisabledServices} {
		for _, key := range slices.Sorted(maps.Keys(services)) {
			for i, v := range services[key].Volumes {
				name := c.relativeSource(v)
				if name == "" {
					continue
				}
				if found[name] == nil {
					found[name] = c.newProjectPath(name, fmt.Sprintf("services.%s.volumes[%d]", key, i))
				}
				p := found[name]
				p.written = p.written || !v.ReadOnly
				p.targets = append(p.targets, v.Target)
			}
		}
	}
	chosen, wrong := c.chosenKinds(found)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		p := found[name]
		if p.local != "" && chosen[name] != asHost {
			var err error
			if p.content, err = c.projectDir().Inspect(p.local); err != nil {
				wrong = errors.Join(wrong, c.checker.errorAt(p.where, "%v", err))
			}
		}
		p.kind, p.chosen = cmp.Or(chosen[name], c.keptKinds[name], p.defaultKind()), chosen[name] != ""
		switch p.kind {
		case asCopy:
			p.kind = asVolume
			p.copies = true
		case asSource:
			p.kind = asFiles
			p.isSource = true
		}
	}
	return found, wrong
}

func (c converter) newProjectPath(name, where string) *projectPath {
	p := &projectPath{name: name, local: c.localPath(name), where: where, volume: c.pathObjectName(name)}
	// A volume that is bound to the path gives its name and labels. A declaration of the path's own volume gives only
	// labels, so it can be added when the path already has data.
	for _, key := range slices.Sorted(maps.Keys(c.model.Volumes)) {
		config := c.model.Volumes[key]
		declared := cmp.Or(config.Name, scope(c.stack, key))
		if c.relativeSource(types.ServiceVolumeConfig{Type: types.VolumeTypeVolume, Source: key}) == name {
			p.volume, p.labels = declared, config.Labels
			break
		}
		if declared == p.volume || key == p.volume { // Messages and lists show the name with the stack's prefix.
			p.labels = config.Labels
		}
	}
	return p
}

// maxPathObjectName leaves room for the number of a part in the name of a secret.
const maxPathObjectName = 60

var nonAlphanumeric = lazyregexp.New(`[^a-zA-Z0-9]+`)

// pathObjectName returns the name of the volume or the secrets for a path. The hash keeps ./a/b apart from ./a-b, and
// ./data from a volume named data. The name must never change, because it is how a project finds its data.
func (c converter) pathObjectName(path string) string {
	hash := fmt.Sprintf("-%.3x", sha256.Sum256([]byte(path)))
	words := cmp.Or(strings.Trim(nonAlphanumeric().ReplaceAllString(path, "-"), "-"), "project")
	room := max(1, maxPathObjectName-len(scope(c.stack, hash)))
	return scope(c.stack, words[:min(len(words), room)]+hash)
}

// chosenKinds reads PathsField.
func (c converter) chosenKinds(mounted map[string]*projectPath) (chosen map[string]pathKind, wrong error) {
	field := c.model.Extensions[PathsField]
	entries, isMapping := field.(map[string]any)
	if field != nil && !isMapping {
		return nil, c.checker.errorAt(PathsField, "must be a mapping from a path to files, source, volume, copy or host, such as {./data: volume}")
	}
	chosen = map[string]pathKind{}
	for _, path := range slices.Sorted(maps.Keys(entries)) {
		name, kind := cleanPathName(path), pathKind(fmt.Sprint(entries[path]))
		switch {
		case !slices.Contains(PathKinds(), string(kind)):
			wrong = errors.Join(wrong, c.checker.errorAt(PathsField, "%s: unknown value %q: must be files, source, volume, copy or host",
				path, kind))
		case mounted[name] == nil:
			wrong = errors.Join(wrong, c.checker.errorAt(PathsField, "no service mounts the relative path %s", path))
		default:
			chosen[name] = kind
		}
	}
	return chosen, wrong
}

// filesMount is the type of a mount of project files until takeProjectMounts moves the mount to a label.
const filesMount mount.Type = "project-files"

// projectMount converts a mount of a relative path.
func (c converter) projectMount(where string, v types.ServiceVolumeConfig, p *projectPath) (mount.Mount, error) {
	m := mount.Mount{Target: v.Target, ReadOnly: v.ReadOnly}
	options := copied(v.Volume)
	if p.kind != asVolume && options.Subpath != "" {
		return m, c.checker.errorAt(where, "subpath works only for a volume, and %s is not one: mount %s instead",
			p.name, cleanPathName(p.name+"/"+options.Subpath))
	}
	switch {
	case p.kind == asHost && (p.local == "" || c.remote):
		return m, c.checker.errorAt(where, "%s has no absolute path, because this stack has no directory on your machine: "+
			"write the absolute path on the nodes", p.name)
	case p.kind == asHost:
		m.Type, m.Source = mount.TypeBind, p.local
		return c.bind(where, v, m)
	case p.kind == asFiles && pathpkg.Clean(v.Target) == "/":
		return m, c.checker.errorAt(where, "the mount target cannot be /")
	case p.kind == asFiles:
		m.Type, m.Source = filesMount, p.name
		return m, nil
	}
	m.Type, m.Source = mount.TypeVolume, p.volume
	m.VolumeOptions = &mount.VolumeOptions{NoCopy: options.NoCopy, Subpath: options.Subpath, Labels: withStackLabel(c.stack, p.labels)}
	m.VolumeOptions.Labels[api.ProjectPathLabel] = p.name
	return m, nil
}

// takeProjectMounts moves a service's mounts of project files to its label, and gives its data volumes a home node.
func (c converter) takeProjectMounts(spec *swarm.ServiceSpec) error {
	if c.paths == nil {
		return nil
	}
	box := spec.TaskTemplate.ContainerSpec
	var files []api.ProjectMount
	var others []mount.Mount
	for _, m := range box.Mounts {
		if m.Type == filesMount {
			files = append(files, api.ProjectMount{Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly, Unwritten: !c.paths[m.Source].written})
			continue
		}
		// All tasks see the same directory under Compose, so replicas and readers run where the data is.
		if dataPath(m) != "" && !api.Global(spec.Mode) {
			labels := m.VolumeOptions.Labels
			labels[api.HomeLabel] = cmp.Or(labels[api.HomeLabel], "true")
		}
		others = append(others, m)
	}
	if len(files) == 0 {
		return nil
	}
	value, err := json.Marshal(files)
	box.Mounts, spec.Labels[api.ProjectFilesLabel] = others, string(value)
	return err
}

// mayKeepDataInFiles reports whether a service can write to a directory among its project files.
// The old and the new task of an update share written files, and two database servers would corrupt them.
func (c converter) mayKeepDataInFiles(spec swarm.ServiceSpec) bool {
	return slices.ContainsFunc(api.ProjectMounts(spec.Labels), func(m api.ProjectMount) bool {
		p := c.paths[m.Source]
		return p != nil && !m.ReadOnly && p.content != projectdir.File
	})
}

// dataPath returns the relative path that a mount's volume replaces, or "" for any other mount.
func dataPath(m mount.Mount) string {
	if m.VolumeOptions == nil {
		return ""
	}
	return m.VolumeOptions.Labels[api.ProjectPathLabel]
}
