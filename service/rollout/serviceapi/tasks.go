package serviceapi

import (
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Tasks returns the tasks that match the filters. A filter for a service or node that
// does not exist is an error.
func Tasks(c *control.Control, f filters.Args) ([]swarm.Task, error) {
	return listTasks(c, f, dockerTask)
}

// TasksWithReasons returns the tasks that match the filters, like Tasks, each with the reason for its status.
func TasksWithReasons(c *control.Control, f filters.Args) ([]api.TaskWithReason, error) {
	return listTasks(c, f, dockerTaskWithReason)
}

func listTasks[T any](c *control.Control, f filters.Args, convert func(*store.View, *api.Task) T) ([]T, error) {
	if err := control.CheckFilters(f, "name", "id", "label", "service", "node", "desired-state", "_up-to-date", "runtime"); err != nil {
		return nil, err
	}
	for _, s := range f.Get("desired-state") {
		if s != "" && !isTaskState(s) {
			return nil, control.Invalid("Invalid desired-state filter: '%s': must be a task's state, such as running or shutdown", s)
		}
	}
	v := c.Visible()
	services, nodes := map[string]bool{}, map[string]bool{}
	for _, ref := range f.Get("service") {
		s, err := control.FindService(v, ref)
		if err != nil {
			return nil, err
		}
		services[s.ID] = true
	}
	for _, ref := range f.Get("node") {
		n, err := control.FindNode(v, ref)
		if err != nil {
			return nil, err
		}
		nodes[n.ID] = true
	}

	tasks := []T{}
	add := func(t *api.Task) {
		if !isRemovedOnDownNode(v, t) && (len(nodes) == 0 || nodes[nodeOf(t)]) && taskFits(c, v, t, f) {
			tasks = append(tasks, convert(v, t))
		}
	}
	if len(services) == 0 {
		for t := range v.Tasks.All() {
			add(t)
		}
		return tasks, nil
	}
	for id := range services {
		for t := range v.Tasks.By(store.ByService, id) {
			add(t)
		}
	}
	return tasks, nil
}

// isRemovedOnDownNode reports whether a task was removed but is still stored, because its node is DOWN and may still be
// running the task.
func isRemovedOnDownNode(v *store.View, t *api.Task) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	return t.DesiredState == swarm.TaskStateRemove && ok && n.Status.State == swarm.NodeStateDown
}

func taskFits(c *control.Control, v *store.View, t *api.Task, f filters.Args) bool {
	return control.AnyPrefix(f, "id", t.ID) &&
		control.AnyPrefix(f, "name", control.TaskName(v, t)) &&
		control.AnyValue(f, "desired-state", func(s string) bool { return strings.EqualFold(s, string(desiredState(t))) }) &&
		control.AnyValue(f, "runtime", func(r string) bool { return r == "" || r == string(swarm.RuntimeContainer) }) &&
		c.MatchesServiceLabels(f, control.TaskLabels(v, t)) &&
		(len(f.Get("_up-to-date")) == 0 || upToDate(v, t))
}

// upToDate reports whether a task has its service's current revision and, for a job, belongs to the current
// run. A task that stays on a DOWN node also counts as up to date, because updates do not wait for such a
// task.
func upToDate(v *store.View, t *api.Task) bool {
	s, ok := v.Services.Get(t.ServiceID)
	return ok && s.Revision == t.Revision && (t.Iteration == nil || specs.InRun(s, t)) || v.StaysOnDownNode(t)
}

// Task returns a task by ID, name or prefix of the ID.
func Task(c *control.Control, ref string) (swarm.Task, error) {
	v := c.Visible()
	t, err := control.FindTask(v, ref)
	if err != nil {
		return swarm.Task{}, err
	}
	return dockerTask(v, t), nil
}

// TaskSwap returns the memory swap settings that a task was created with.
func TaskSwap(c *control.Control, taskID string) (s api.Settings) {
	v := c.View()
	if t, ok := v.Tasks.Get(taskID); ok {
		if r, ok := v.Revisions.Get(t.Revision); ok {
			return api.SwapSettings(r.Spec.Labels)
		}
	}
	return s
}

func isTaskState(s string) bool {
	switch swarm.TaskState(strings.ToLower(s)) {
	case swarm.TaskStateNew, swarm.TaskStateAllocated, swarm.TaskStatePending, swarm.TaskStateAssigned,
		swarm.TaskStateAccepted, swarm.TaskStatePreparing, swarm.TaskStateReady, swarm.TaskStateStarting,
		swarm.TaskStateRunning, swarm.TaskStateComplete, swarm.TaskStateShutdown, swarm.TaskStateFailed,
		swarm.TaskStateRejected, swarm.TaskStateRemove, swarm.TaskStateOrphaned:
		return true
	}
	return false
}
