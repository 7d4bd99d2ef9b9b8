package docker

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
)

// defaultOpenFiles is the soft limit of open files for a task. Without it, a container inherits about a million from
// containerd 1, but 1,024 from containerd 2, so a task that moves to another node could run out of connections. The
// value is systemd's default hard limit, which both versions allow.
const defaultOpenFiles = 524288

const openFilesLimit = "nofile"

// limitOpenFiles gives a container the default limit of open files, unless its service or the engine sets a limit.
func (e *Executor) limitOpenFiles(ctx context.Context, c client.ContainerAPIClient, cc *compiled) error {
	if e.cfg.MaxOpenFiles == nil || limitsOpenFiles(cc.host.Ulimits) {
		return nil
	}
	defaults, err := e.logs.engineDefaults(ctx, c, cc.config)
	if errdefs.IsUnavailable(err) {
		return err
	}
	// If the engine's configuration is unknown, it may have a limit.
	if err == nil && !limitsOpenFiles(defaults.Ulimits) {
		cc.host.Ulimits = withOpenFiles(cc.host.Ulimits, e.cfg.MaxOpenFiles())
	}
	return ctx.Err()
}

func limitsOpenFiles(limits []*container.Ulimit) bool {
	return slices.ContainsFunc(limits, func(l *container.Ulimit) bool { return l != nil && l.Name == openFilesLimit })
}

// withOpenFiles adds the default soft limit. It keeps the hard limit that the container would inherit, because a runtime
// without CAP_SYS_RESOURCE cannot raise it, and the container would not start. hard is 0 if it is unknown.
func withOpenFiles(limits []*container.Ulimit, hard int64) []*container.Ulimit {
	if hard == 0 {
		return limits
	}
	return append(slices.Clip(limits), &container.Ulimit{Name: openFilesLimit, Soft: min(defaultOpenFiles, hard), Hard: hard})
}
