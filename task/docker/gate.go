package docker

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"shoal/internal/api"
)

// gateTarget is where the container of an exclusive task has its gate.
const gateTarget = "/.shoal-lease"

// mountGate makes the container of an exclusive task depend on a file that exists only while the node
// has its lease. The caller must call done after it has created the container.
func (e *Executor) mountGate(a *api.Assignment, host *container.HostConfig) (done func(), err error) {
	if !api.Exclusive(&a.Revision.Spec) {
		return func() {}, nil
	}
	if e.cfg.Gate == nil {
		return nil, refuse("this node keeps no leases of exclusive tasks")
	}
	path, done, err := e.cfg.Gate(a.Task.ID)
	if err != nil {
		return nil, fmt.Errorf("prepare the task's lease: %w", err)
	}
	host.Mounts = slices.Concat(host.Mounts, []mount.Mount{{Type: mount.TypeBind, Source: path, Target: gateTarget, ReadOnly: true}})
	return done, nil
}
