package progress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/internal/visible"
)

// Outage is a service that has no running task after a drain.
type Outage struct {
	ServiceID string
	// Why is the reason that its task does not run; "" while the task is starting normally.
	Why string
	// NoNode is set if no node accepts the task.
	NoNode bool
}

// RunningReplicas returns the IDs of the replicated services that have a running task in a list.
func RunningReplicas(tasks []swarm.Task) (ids []string) {
	for _, t := range tasks {
		if isReplica(t) && t.Status.State == swarm.TaskStateRunning {
			ids = append(ids, t.ServiceID)
		}
	}
	return ids
}

// stoppedOn returns the IDs of the replicated services whose last task with a node was shut down on this node.
func stoppedOn(nodeID string, tasks []swarm.Task) (ids []string) {
	last := map[string]swarm.Task{}
	for _, t := range tasks {
		newest, known := last[t.ServiceID]
		if isReplica(t) && t.NodeID != "" && (!known || t.CreatedAt.After(newest.CreatedAt)) {
			last[t.ServiceID] = t
		}
	}
	for id, t := range last {
		if t.NodeID == nodeID && t.Status.State == swarm.TaskStateShutdown {
			ids = append(ids, id)
		}
	}
	return ids
}

// Outages returns the services that the drain of a node has left without a running task. displaced has the IDs of
// those that ran there before. Services that an earlier drain has stopped count, too, so that repeating the
// command gives the same result.
func Outages(nodeID string, displaced []string, tasks []swarm.Task) (out []Outage) {
	serviceIDs := slices.Concat(displaced, stoppedOn(nodeID, tasks))
	slices.Sort(serviceIDs)
	wanted := map[string][]swarm.Task{}
	for _, t := range tasks {
		if isReplica(t) && api.Before(t.DesiredState, swarm.TaskStateShutdown) && t.Status.State != swarm.TaskStateComplete {
			wanted[t.ServiceID] = append(wanted[t.ServiceID], t)
		}
	}
	for _, id := range slices.Compact(serviceIDs) {
		all := wanted[id]
		if len(all) == 0 || slices.ContainsFunc(all, func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateRunning }) {
			continue
		}
		outage := Outage{ServiceID: id}
		if !slices.ContainsFunc(all, isStarting) {
			t := all[0]
			outage.Why = cmp.Or(strings.TrimSpace(t.Status.Err), "its task is "+string(t.Status.State))
			outage.NoNode = t.NodeID == "" && !strings.HasPrefix(t.Status.Err, "restart ")
		}
		out = append(out, outage)
	}
	return out
}

// ShowStarting prints once for each service that the drain waits for its task to start.
func (d *Drain) ShowStarting(outages []Outage, services map[string]string) error {
	for _, o := range outages {
		if o.Why != "" || slices.Contains(d.awaited, o.ServiceID) {
			continue
		}
		d.awaited = append(d.awaited, o.ServiceID)
		if _, err := fmt.Fprintf(d.out, "drain: waiting for service %s to start on another node\n", visible.Text(services[o.ServiceID])); err != nil {
			return err
		}
	}
	return nil
}

// isReplica reports whether a task belongs to a replicated service. Global services and jobs need no running task
// after a drain.
func isReplica(t swarm.Task) bool {
	return t.Slot > 0 && t.JobIteration == nil && t.Labels[api.OneOffLabel] == ""
}

// isStarting reports whether a task is on its way to running. A task with a node may show what it waits for.
func isStarting(t swarm.Task) bool {
	if t.NodeID == "" {
		return t.Status.Err == ""
	}
	return !ended(t.Status.State)
}
