package serviceapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Target is the service, slot or task that a user has named for shoal port-forward, cp or debug.
type Target struct {
	Service      *api.Service
	Stack        string
	slot, taskID string // Both are empty if any task of the service will do.
}

// FindTarget resolves the same references as RunningTask, and checks that the caller has a permission for the service.
func FindTarget(c *control.Control, ref string, verb access.Verb) (Target, error) {
	v := c.Visible()
	t, err := findTarget(v, ref)
	if err != nil {
		return t, err
	}
	t.Stack = orchestrator.StackOf(c.View(), t.Service.Spec.Labels)
	return t, c.May(verb, access.Services, t.Service.Spec.Name, t.Stack)
}

func findTarget(v *store.View, ref string) (Target, error) {
	ref, err := ResolveContainerName(v, ref)
	if err != nil {
		return Target{}, err
	}
	if s, err := control.FindService(v, ref); err == nil && (s.Spec.Name == ref || s.ID == ref) {
		return Target{Service: s}, nil
	}
	if name, slot, ok := strings.CutLast(ref, "."); ok {
		if s, ok := v.Services.One(store.ByName, name); ok && len(inSlot(v, s, slot)) > 0 {
			return Target{Service: s, slot: slot}, nil
		}
	}
	task, err := findTask(v, ref)
	if errdefs.IsNotFound(err) {
		return Target{}, noServiceOrTask(control.NotFound("service or task", ref), ref)
	}
	if err != nil {
		return Target{}, err
	}
	s, err := control.FindService(v, task.ServiceID)
	return Target{Service: s, taskID: task.ID}, err
}

// IsService reports whether the user has left the choice of the task to the cluster.
func (t Target) IsService() bool { return t.slot == "" && t.taskID == "" }

// Tasks returns the tasks that a tool can use. Healthy tasks come first, and among them the oldest, so that consecutive
// connections reach the same task. If there is no task, the error is of the kind "unavailable" if waiting may help.
func (t Target) Tasks(v *store.View, onlyHealthy bool) ([]*api.Task, error) {
	s, ok := v.Services.Get(t.Service.ID)
	if !ok {
		return nil, control.NotFound(api.KindService, t.Service.Spec.Name)
	}
	var healthy, others []*api.Task
	named := t.namedTasks(v)
	slices.SortFunc(named, func(a, b *api.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID))
	})
	for _, task := range named {
		switch {
		case t.taskID == "" && !api.Before(task.DesiredState, swarm.TaskStateShutdown):
		case runs(task) && !task.Unhealthy:
			healthy = append(healthy, task)
		case !onlyHealthy && (runs(task) || task.Status.State == swarm.TaskStateStarting):
			others = append(others, task)
		}
	}
	if len(healthy)+len(others) == 0 {
		return nil, t.noTask(v, s, named)
	}
	return append(healthy, others...), nil
}

// crashLoopFailures is the number of failures in a row after which a tool does not wait for a slot's next task.
const crashLoopFailures = 3

// noTask explains why none of the named tasks can be used.
func (t Target) noTask(v *store.View, s *api.Service, named []*api.Task) error {
	if t.taskID != "" && len(named) > 0 {
		_, err := running(v, t.taskID, named)
		return cmp.Or(err, errdefs.ErrConflict.WithMessage("task "+t.taskID+" is unhealthy"))
	}
	if err := hungEngineError(v, named); err != nil {
		return err
	}
	expected := slices.DeleteFunc(named, func(task *api.Task) bool { return !task.Expected() })
	text := fmt.Sprintf("no task of %s is running", t)
	if len(expected) > 0 && expected[0].Status.Err != "" {
		text += " (" + expected[0].Status.Err + ")"
	}
	text += fmt.Sprintf(": see 'shoal explain %s'", s.Spec.Name)
	isAsleep := len(expected) == 0 && t.taskID == "" && s.Wake() != nil
	if isAsleep || slices.ContainsFunc(expected, func(task *api.Task) bool { return task.Failures < crashLoopFailures }) {
		return errdefs.ErrUnavailable.WithMessage(text)
	}
	return errdefs.ErrConflict.WithMessage(text)
}

// hungEngineError returns an error if one of the tasks runs on a node whose engine does not respond, and no other task is
// about to start.
func hungEngineError(v *store.View, tasks []*api.Task) (err error) {
	for _, task := range tasks {
		node, isAssigned := v.Nodes.Get(task.NodeID)
		mayStart := isAssigned && !node.NoEngine || !isAssigned && task.Status.Err == ""
		switch {
		case node.ServesWithoutEngine() && node.HasLiveTask(task.ID):
			err = errdefs.ErrConflict.WithMessage(fmt.Sprintf("task %s still runs, but its node %s is down: %s",
				control.TaskName(v, task), control.NodeName(v, node.ID), node.Status.Message))
		case task.Expected() && mayStart:
			return nil
		}
	}
	return err
}

// String names the service or slot.
func (t Target) String() string {
	if t.slot != "" {
		return t.Service.Spec.Name + "." + t.slot
	}
	return "service " + t.Service.Spec.Name
}

func (t Target) namedTasks(v *store.View) (named []*api.Task) {
	if t.slot != "" {
		return inSlot(v, t.Service, t.slot)
	}
	for task := range v.Tasks.By(store.ByService, t.Service.ID) {
		if task.ID == t.taskID || t.taskID == "" && task.OneOff == nil {
			named = append(named, task)
		}
	}
	return named
}

// shortestTaskPrefix keeps a mistyped name such as "db" from selecting an unrelated task whose ID begins with these letters.
// exec has no such limit, because scripts may use shorter prefixes.
const shortestTaskPrefix = 4

func findTask(v *store.View, ref string) (*api.Task, error) {
	if _, isID := v.Tasks.Get(ref); !isID && len(ref) < shortestTaskPrefix {
		return nil, control.NotFound(api.KindTask, ref)
	}
	return control.FindTask(v, ref)
}

// noServiceOrTask adds the reason to an error about a name that may be a service's or a task's. Most users mean a service.
func noServiceOrTask(err error, ref string) error {
	return api.WithReason(err, api.NotFound(api.KindService, ref))
}
