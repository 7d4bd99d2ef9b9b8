package compose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	pathpkg "path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"
)

// relativePaths records which sources of bind mounts are paths on the user's machine, and not paths on the nodes.
type relativePaths struct {
	// dir is the project's directory. It is "" if the project has none that may be read.
	dir string
	// names maps a source, as the project's model has it, to its name in the project: ".", "./conf", "../x" or "~/x".
	names map[string]string
}

// pwdMark replaces the value of PWD in the second load. It is absolute, because PWD may also be part of a target.
const pwdMark = "/\uE001"

// defaultPWD makes ${PWD} the project's directory if no shell has set the variable, as for a git commit. It reports
// whether it has set the variable.
func (p *Project) defaultPWD(dir string) bool {
	if _, set := p.env["PWD"]; set || p.semantics != ComposeSemantics || p.env == nil {
		return false
	}
	p.env["PWD"] = cmp.Or(dir, "/project")
	return true
}

// findRelativePaths loads the Compose files a second time without resolving paths, because the result of compose-go
// does not show which paths were relative.
func (p *Project) findRelativePaths(ctx context.Context, details types.ConfigDetails, in Input, vars substitution) error {
	if in.Remote && p.semantics == SwarmSemantics {
		return p.unresolve(ctx, details, in, vars)
	}
	// An artifact must not be able to upload the user's files.
	if !in.Alone && len(in.Artifacts) == 0 {
		p.relative.dir, _ = filepath.Abs(details.WorkingDir)
	}
	resolved := hostPaths(p.model)
	if len(resolved) == 0 {
		return nil
	}
	lookup := vars.lookup
	vars.lookup = func(name string) (string, bool) {
		value, set := lookup(name)
		if name == "PWD" && set {
			return pwdMark, true
		}
		return value, set
	}
	details.Environment = maps.Clone(details.Environment)
	if _, set := details.Environment["PWD"]; set {
		details.Environment["PWD"] = pwdMark
	}
	model, err := load(ctx, details, in, vars, func(o *loader.Options) { o.ResolvePaths, o.SkipResolveLabels = false, true })
	if err != nil { // The files may need the real value of PWD, for example to include another file.
		vars.lookup, details.Environment = lookup, maps.Clone(p.env)
		model, err = load(ctx, details, in, vars, func(o *loader.Options) { o.ResolvePaths, o.SkipResolveLabels = false, true })
	}
	if err != nil && p.semantics == SwarmSemantics {
		return nil // The second load is needed only for a warning.
	}
	if err != nil {
		return err
	}
	p.relative.names = map[string]string{}
	for place, written := range hostPaths(model) {
		// A wrong guess would start the service without its data.
		if p.semantics == SwarmSemantics && strings.HasPrefix(written, "~") && !strings.HasPrefix(cleanPathName(written), "~") {
			return fmt.Errorf("the host path %s is ambiguous: write ~/%s for your home directory, or ./%[1]s for the stack file's folder",
				written, written[1:])
		}
		if name := p.pathName(written); name != "" && resolved[place] != "" {
			p.relative.names[resolved[place]] = name
		}
	}
	return nil
}

// hostPathPlace identifies a service's mount by its position, or a volume by its name.
type hostPathPlace struct {
	service, volume string
	index           int
}

// hostPaths returns the sources of all bind mounts, and the directories behind volumes.
func hostPaths(model *types.Project) map[hostPathPlace]string {
	found := map[hostPathPlace]string{}
	for _, services := range []types.Services{model.Services, model.DisabledServices} {
		for key, s := range services {
			for i, v := range s.Volumes {
				if v.Type == types.VolumeTypeBind {
					found[hostPathPlace{service: key, index: i}] = v.Source
				}
			}
		}
	}
	for key, v := range model.Volumes {
		if path, ok := boundDirectory(v); ok {
			found[hostPathPlace{volume: key}] = path
		}
	}
	return found
}

// pathName returns the name in the project of a path as the Compose file has it, or "" for a path on the nodes.
func (p *Project) pathName(written string) string {
	if rest, ok := strings.CutPrefix(written, pwdMark); ok {
		// PWD differs from the project's directory if the command runs in another directory.
		start, err := filepath.Rel(p.relative.dir, p.env["PWD"])
		if err != nil {
			start = "."
		}
		written = start + "/" + rest
	}
	if written == "" || pathpkg.IsAbs(written) || filepath.IsAbs(written) || paths.IsWindowsAbs(written) {
		return ""
	}
	return cleanPathName(written)
}

// cleanPathName returns the one spelling of a relative path that identifies it in labels and messages.
func cleanPathName(path string) string {
	path = filepath.ToSlash(path)
	if path == "~" || strings.HasPrefix(path, "~/") {
		return strings.TrimSuffix("~"+pathpkg.Clean("/"+path[1:]), "/")
	}
	path = pathpkg.Clean(path)
	if first, _, _ := strings.Cut(path, "/"); slices.Contains([]string{".", ".."}, first) {
		return path
	}
	return "./" + path
}

// relativeSource returns the name in the project of the path that a mount refers to, or "" if it refers to none.
func (p *Project) relativeSource(v types.ServiceVolumeConfig) string {
	if v.Type == types.VolumeTypeBind {
		return p.relative.names[v.Source]
	}
	if config := p.model.Volumes[v.Source]; v.Type != types.VolumeTypeTmpfs && !config.External {
		if path, ok := boundDirectory(config); ok {
			return p.relative.names[path]
		}
	}
	return ""
}

// localPath returns where a path of the project is on this machine, or "" if it cannot be read here.
func (p *Project) localPath(name string) string {
	switch {
	case p.relative.dir == "":
		return ""
	case name[0] != '~':
		return filepath.Join(p.relative.dir, filepath.FromSlash(name))
	case p.remote:
		return ""
	}
	if path := paths.ExpandUser(name); filepath.IsAbs(path) {
		return path
	}
	return ""
}

// warnAboutHostPath warns about a bind mount whose source is on the user's machine, but is looked for on the nodes.
func (c converter) warnAboutHostPath(where string, v types.ServiceVolumeConfig) {
	name := c.relativeSource(v)
	switch {
	case c.relative.dir == "":
	case name != "":
		c.warn(where, "the files in %s are not sent to the nodes: a task fails on a node that does not have the path %s; "+
			`"shoal up" sends them`, name, cmp.Or(c.localPath(name), name))
	case c.semantics == ComposeSemantics && v.Type == types.VolumeTypeBind && c.relative.dir != "/":
		if below, err := filepath.Rel(c.relative.dir, v.Source); err == nil && filepath.IsLocal(below) {
			c.warn(where, "%s is an absolute path, so it refers to the nodes' disks: write %s to mount the project's files", v.Source, cleanPathName(below))
		}
	}
}
