package docker

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// gateTarget is the path at which the lease file is mounted in the container of a fenced task.
const gateTarget = "/.shoal-lease"

// mountGate mounts a lease file into the container of a fenced task. The file exists only while the node
// holds the task's lease, so the container cannot start without the lease. The caller must call done after it
// has created the container.
func (e *Executor) mountGate(a *api.Assignment, host *container.HostConfig) (done func(), err error) {
	if !api.NeedsLease(&a.Revision.Spec) {
		return func() {}, nil
	}
	if e.cfg.Gate == nil {
		return nil, refuse("this node cannot hold leases for exclusive tasks")
	}
	path, done, err := e.cfg.Gate(a.Task.ID)
	if err != nil {
		return nil, fmt.Errorf("prepare the task's lease: %w", err)
	}
	host.Mounts = slices.Concat(host.Mounts, []mount.Mount{{Type: mount.TypeBind, Source: path, Target: gateTarget, ReadOnly: true}})
	return done, nil
}
