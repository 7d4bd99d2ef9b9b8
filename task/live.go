package task

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ProcessProbe asks the kernel whether a container's main process runs, and on which TCP addresses the container listens.
type ProcessProbe func(containerID string, pid int) (listeners []netip.AddrPort, runs bool)

// LiveTasks returns the sorted IDs of the running tasks that are still alive. It does not use the engine. It waits until
// Run has read the saved statuses, so that it also works if the daemon starts while the engine hangs.
func (w *Worker) LiveTasks(ctx context.Context, probe ProcessProbe) (ids []string) {
	select {
	case <-w.restored:
	case <-ctx.Done():
		return nil
	}
	w.statusStore.mu.Lock()
	statuses := maps.Clone(w.statusStore.status)
	w.statusStore.mu.Unlock()
	for id, st := range statuses {
		if st.State != swarm.TaskStateRunning || st.ContainerStatus == nil {
			continue
		}
		listeners, runs := probe(st.ContainerStatus.ContainerID, st.ContainerStatus.PID)
		if runs && stillListens(st.Listening, listeners) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// stillListens reports whether a task has kept one of its open ports, or never had one.
func stillListens(was *api.Listening, now []netip.AddrPort) bool {
	if was == nil {
		return true
	}
	open := was.Open
	if was.Route != nil {
		open = slices.Concat(open, was.Route.Open)
	}
	return len(open) == 0 || slices.ContainsFunc(now, func(a netip.AddrPort) bool { return slices.Contains(open, a.Port()) })
}
