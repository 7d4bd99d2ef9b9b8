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

// relativeHint ends the refusal of a relative path under SwarmSemantics.
const relativeHint = `"shoal up" and --compose accept relative paths`

// checkHostPath rejects a relative host path if there is no base directory on the nodes to resolve it against.
func (c converter) checkHostPath(where, path string) error {
	switch {
	case pathpkg.IsAbs(path) || filepath.IsAbs(path):
	case c.disk.none:
		return c.checker.errorAt(where, "%q is a relative path, but this stack has no base directory: use the absolute path on the nodes; "+relativeHint, path)
	case c.remote:
		return c.checker.errorAt(where, "%q is a relative path, and the nodes do not have the stack's files: "+
			"use a config for a file, or use the absolute path on the nodes; "+relativeHint, path)
	}
	return nil
}

// boundDirectory returns the host directory behind a volume, if the volume's driver options bind-mount a
// directory of the node.
func boundDirectory(v types.VolumeConfig) (path string, ok bool) {
	path, ok = v.DriverOpts["device"]
	options := strings.Split(v.DriverOpts["o"], ",")
	return path, ok && (slices.Contains(options, "bind") || slices.Contains(options, "rbind"))
}

// unresolve restores the host paths to their relative form, so that checkHostPath can detect them. compose-go
// resolves either all paths or none, and its result does not show which paths were relative. The Compose
// files are therefore loaded a second time.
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
