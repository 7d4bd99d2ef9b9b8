package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// LogSource is a task that has, or had, a container and may have written logs.
type LogSource struct {
	TaskID    string
	NodeID    string
	ServiceID string
	Service   string // the service's name
	Name      string // the task's name without its ID
	Hostname  string // the node's hostname, or the node's ID if the node was removed
	TTY       bool
	Down      bool // the node is not READY and is unlikely to respond
	Starting  bool // the task's container may not have started yet
	Ended     bool // the task has exited and writes no more logs
	// Requests is set if the source is not a task, but some access logs of a node. TaskID then only identifies the source.
	Requests *api.RequestQuery
	// Past is set for an exited task that is not the newest task in its slot. If at least one slot of the
	// service should be running, Past is also set for exited tasks in slots that should not be running.
	Past bool
	// LastLines is the end of a failed task's output.
	LastLines []api.LogLine
}

// LogSources returns the tasks of a service that may have logs, ordered by task ID, and reports whether the
// service still exists.
func LogSources(c *control.Control, serviceID string) (sources []LogSource, exists bool) {
	v := c.Visible()
	type slot struct {
		number int
		home   string
	}
	last, wanted := map[slot]*api.Task{}, map[slot]bool{}
	var tasks []*api.Task
	for t := range v.Tasks.By(store.ByService, serviceID) {
		if t.OneOff != nil && t.OneOff.Kind == api.OneOffRun && !t.OneOff.Detached {
			continue // the output of a one-off command goes only to the client that started the command
		}
		in := slot{t.Slot, t.Home}
		if t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady {
			wanted[in] = true
		}
		s, ok := logSource(v, t)
		if !ok {
			continue
		}
		sources, tasks = append(sources, s), append(tasks, t)
		if before := last[in]; before == nil || t.CreatedAt.After(before.CreatedAt) {
			last[in] = t
		}
	}
	for i, t := range tasks {
		in := slot{t.Slot, t.Home}
		sources[i].Past = sources[i].Ended && (last[in] != t || len(wanted) > 0 && !wanted[in])
	}
	_, exists = v.Services.Get(serviceID)
	return sources, exists
}

// FindLogSource returns the log source for a single task. ready is false if the task has no container yet.
func FindLogSource(c *control.Control, ref string) (s LogSource, ready bool, err error) {
	v := c.Visible()
	t, err := control.FindTask(v, ref)
	if err != nil {
		return LogSource{}, false, err
	}
	s, ready = logSource(v, t)
	return s, ready, nil
}

func logSource(v *store.View, t *api.Task) (LogSource, bool) {
	s := LogSource{TaskID: t.ID, NodeID: t.NodeID, ServiceID: t.ServiceID, Hostname: t.NodeID, LastLines: t.LastLines()}
	if n, ok := v.Nodes.Get(t.NodeID); ok {
		s.Hostname, s.Down = n.Description.Hostname, n.Status.State != swarm.NodeStateReady
	}
	s.Starting, s.Ended = api.Before(t.Status.State, swarm.TaskStateRunning), api.Terminal(t.Status.State)
	if r, ok := v.Revisions.Get(t.Revision); ok && r.Spec.TaskTemplate.ContainerSpec != nil {
		s.TTY = r.Spec.TaskTemplate.ContainerSpec.TTY
		s.Service, s.Name = r.Spec.Name, api.SlotName(r.Spec.Name, t)
	}
	created := t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
	return s, t.NodeID != "" && (created || t.Status.State == swarm.TaskStateRunning)
}
