package serviceapi

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// RunningTask finds the running task that a user refers to. The reference can be an ID, an ID prefix, a
// container name, a slot (web.2, or web.NODE for tasks that are bound to nodes), or the name of a service
// that has only one running task. A replacement task that is not running yet is ignored. The caller must be
// allowed to run commands in the task.
func RunningTask(c *control.Control, ref string) (*api.Task, error) {
	v := c.Visible()
	t, err := runningTask(v, ref)
	if err != nil {
		return nil, err
	}
	return t, c.May(access.Exec, access.Services, control.TaskName(v, t), orchestrator.StackOf(v, control.TaskLabels(v, t)))
}

func runningTask(v *store.View, ref string) (*api.Task, error) {
	ref, err := ResolveContainerName(v, ref)
	if err != nil {
		return nil, err
	}
	if s, err := control.FindService(v, ref); err == nil && s.Spec.Name == ref {
		return onlyTask(v, s)
	}
	if name, slot, ok := strings.CutLast(ref, "."); ok {
		if s, err := control.FindService(v, name); err == nil && s.Spec.Name == name {
			if found := inSlot(v, s, slot); len(found) > 0 {
				return running(v, ref, found)
			}
		}
	}
	t, err := control.FindTask(v, ref)
	if err != nil {
		return nil, err
	}
	return running(v, ref, []*api.Task{t})
}

// inSlot returns a service's tasks in a slot, or on a node that is given by hostname or ID.
func inSlot(v *store.View, s *api.Service, slot string) []*api.Task {
	var found []*api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		here := t.Slot != 0 && strconv.Itoa(t.Slot) == slot
		if t.OneOff != nil {
			here = string(t.OneOff.Kind) == slot
		} else if t.Slot == 0 && t.NodeID != "" {
			n, ok := v.Nodes.Get(t.NodeID)
			here = t.NodeID == slot || ok && n.Description.Hostname == slot
		}
		if here {
			found = append(found, t)
		}
	}
	return found
}

// running returns the newest running task among the given tasks. If none is running, the error gives the
// state of the newest task.
func running(v *store.View, ref string, tasks []*api.Task) (*api.Task, error) {
	slices.SortFunc(tasks, func(a, b *api.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	if i := slices.IndexFunc(tasks, runs); i >= 0 {
		return tasks[i], nil
	}
	why := fmt.Sprintf("task %s is not running: it is %s", control.TaskName(v, tasks[0]), tasks[0].Status.State)
	if err := tasks[0].Status.Err; err != "" {
		why += ": " + err
	}
	return nil, errdefs.ErrConflict.WithMessage(why)
}

func runs(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning && t.NodeID != "" }

func onlyTask(v *store.View, s *api.Service) (*api.Task, error) {
	var up []*api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		// Skip tasks that are about to stop, because the user is unlikely to mean them.
		if runs(t) && api.Before(t.DesiredState, swarm.TaskStateShutdown) && t.OneOff == nil {
			up = append(up, t)
		}
	}
	switch len(up) {
	case 1:
		return up[0], nil
	case 0:
		target := Target{Service: s}
		// The error is always a conflict, because exec does not wait for a task.
		return nil, errdefs.ErrConflict.WithMessage(target.noTask(v, s, target.namedTasks(v)).Error())
	}
	return nil, AmbiguousTask(s, up)
}

// AmbiguousTask returns the error that asks the user to name one of a service's running tasks.
func AmbiguousTask(s *api.Service, up []*api.Task) error {
	var names []string
	for _, t := range up {
		names = append(names, api.SlotName(s.Spec.Name, t))
	}
	slices.Sort(names)
	const some = 10
	if len(names) > some {
		names = append(names[:some], "...")
	}
	return control.Invalid("service %s has %d running tasks: name one of %s", s.Spec.Name, len(up), strings.Join(names, ", "))
}

// AllowPrivilegedExec returns an error unless both the cluster and the caller's role allow running a command
// in a task with full privileges on its node.
func AllowPrivilegedExec(c *control.Control, t *api.Task) error {
	const what = "exec --privileged"
	v, p := c.View(), api.Privilege{Name: api.PrivilegeAll}
	if err := control.MayBePrivileged(v, what); err != nil {
		return err
	}
	if !c.Grant().MayWith(access.Exec, access.Services, orchestrator.StackOf(v, control.TaskLabels(v, t)), p) {
		return c.MayNot("use %s: an administrator can allow it with --allow %s", what, p)
	}
	return nil
}
