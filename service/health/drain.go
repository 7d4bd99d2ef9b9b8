package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Outage describes a service that has no running task after a node was drained.
type Outage struct {
	ServiceID string
	// Why is the reason why the service's task is not running. It is empty while the task is starting normally.
	Why string
	// NoNode is set if no node accepts the task.
	NoNode bool
}

// RunningReplicas returns the IDs of the replicated services that have at least one running task among the
// given tasks.
func RunningReplicas(tasks []swarm.Task) (ids []string) {
	for _, t := range tasks {
		if isReplica(t) && t.Status.State == swarm.TaskStateRunning {
			ids = append(ids, t.ServiceID)
		}
	}
	return ids
}

// stoppedOn returns the IDs of the replicated services whose most recently scheduled task was shut down on
// the given node.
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

// Outages returns the services that have no running task because a node was drained. displaced holds the IDs
// of the services that ran on the node before the drain. Services that an earlier drain stopped are included
// too, so that repeating the command gives the same result.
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
			outage.NoNode = t.NodeID == "" && api.TaskStatusReason(t.Status, nil).Code != api.ReasonBackoff
		}
		out = append(out, outage)
	}
	return out
}

// isReplica reports whether a task belongs to a replicated service. Global services and jobs do not need to
// have a running task after a node is drained.
func isReplica(t swarm.Task) bool {
	return t.Slot > 0 && t.JobIteration == nil && t.Labels[api.OneOffLabel] == ""
}

// isStarting reports whether a task is still starting. A task that is assigned to a node counts as starting
// even if its error field is set, because that field may only say what the task is waiting for.
func isStarting(t swarm.Task) bool {
	if t.NodeID == "" {
		return t.Status.Err == ""
	}
	return !ended(t.Status.State)
}

// Left describes a task that is still on a node that is being drained, and the reason why the task is still there.
type Left struct{ Name, Why string }

// LeftOn returns the tasks that are still on a node. It needs the tasks of all nodes, as a task may wait for
// its replacement elsewhere. services maps IDs to names.
func LeftOn(nodeID string, tasks []swarm.Task, services map[string]string) (out []Left) {
	var left []swarm.Task
	for _, t := range tasks {
		if t.NodeID == nodeID && !ended(t.Status.State) {
			left = append(left, t)
		}
	}
	slices.SortFunc(left, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(services[a.ServiceID], services[b.ServiceID]), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range left {
		out = append(out, Left{taskName(t, services), waitsFor(t, tasks)})
	}
	return out
}

func taskName(t swarm.Task, services map[string]string) string {
	name := cmp.Or(services[t.ServiceID], t.ServiceID)
	if kind := t.Labels[api.OneOffLabel]; kind != "" {
		return name + "." + kind
	}
	if t.Slot == 0 {
		return name
	}
	return fmt.Sprintf("%s.%d", name, t.Slot)
}

// waitsFor returns the reason why a task is still on the node that is being drained.
func waitsFor(t swarm.Task, tasks []swarm.Task) string {
	if t.Labels[api.OneOffLabel] != "" && t.DesiredState == swarm.TaskStateComplete {
		return "waiting for its one-off command to finish"
	}
	if t.DesiredState != swarm.TaskStateRunning {
		return "stopping"
	}
	for _, next := range tasks {
		if next.ServiceID != t.ServiceID || next.Slot != t.Slot || next.ID == t.ID || t.Slot == 0 || ended(next.Status.State) {
			continue
		}
		state := "its replacement task is " + string(next.Status.State)
		if why := strings.TrimSpace(next.Status.Err); why != "" {
			state += ": " + why
		}
		return state
	}
	return "waiting for a replacement task"
}
