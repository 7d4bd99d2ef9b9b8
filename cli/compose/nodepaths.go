package compose

import (
	"context"
	pathpkg "path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// onNodes refuses the relative path of a directory on the nodes if there is no directory that it could start from.
func (c converter) onNodes(where, path string) error {
	switch {
	case pathpkg.IsAbs(path) || filepath.IsAbs(path):
	case c.disk.none:
		return c.checker.errorAt(where, "%q starts at no known directory here: write the whole path on the nodes", path)
	case c.remote:
		return c.checker.errorAt(where, "%q is a relative path, and the nodes do not have the stack's files: use a config for a file, or write the whole path on the nodes", path)
	}
	return nil
}

// boundDirectory returns the directory that a volume consists of, if it is one of the nodes' own.
func boundDirectory(v types.VolumeConfig) (path string, ok bool) {
	path, ok = v.DriverOpts["device"]
	options := strings.Split(v.DriverOpts["o"], ",")
	return path, ok && (slices.Contains(options, "bind") || slices.Contains(options, "rbind"))
}

// unresolve makes the paths on the nodes relative again, for onNodes to find. The library resolves all paths or none,
// and the result does not show which were relative, so the files are loaded a second time.
func (p *Project) unresolve(ctx context.Context, details types.ConfigDetails, in Input, vars substitution) error {
	written, err := load(ctx, details, in, vars, func(o *loader.Options) { o.ResolvePaths, o.SkipResolveLabels = false, true })
	if err != nil {
		return err
	}
	for name, service := range p.model.Services {
		service.Volumes = written.Services[name].Volumes
		p.model.Services[name] = service
	}
	p.model.Volumes = written.Volumes
	return nil
}
