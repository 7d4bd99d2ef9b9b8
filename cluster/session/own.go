package session

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// ownPart is a compact form of the node-specific state (see ownState) that a session keeps in memory. A
// cluster may have a million tasks, and assignments of the same service revision almost always differ only in
// the task, so they share all other fields.
type ownPart struct {
	rest  *api.NodeState // rest is the node's state without its tasks.
	tasks map[string]ownTask
	// common holds the latest shared part of the assignments for each service revision that the tasks use.
	common map[*api.Revision]*api.Assignment
}

// ownTask is a task assignment split into the task itself and the part shared with other tasks.
type ownTask struct {
	task   *api.Task
	common *api.Assignment // common is the assignment with its Task field unset.
}

// newOwnPart converts a node's state into the compact ownPart form.
func newOwnPart(s *api.NodeState) *ownPart {
	o := &ownPart{rest: s, tasks: make(map[string]ownTask, len(s.Tasks)), common: map[*api.Revision]*api.Assignment{}}
	for _, a := range s.Tasks {
		o.put(*a)
	}
	s.Tasks = nil
	return o
}

func (o *ownPart) put(a api.Assignment) {
	t := ownTask{task: a.Task, common: o.common[a.Revision]}
	a.Task = nil
	if t.common == nil || !sameCommon(t.common, &a) {
		t.common = new(a)
		o.common[a.Revision] = t.common
	}
	o.tasks[t.task.ID] = t
}

// state reassembles the node's full state from the compact form. It returns nil if o is nil.
func (o *ownPart) state() *api.NodeState {
	if o == nil {
		return nil
	}
	s := *o.rest
	s.Tasks = make(map[string]*api.Assignment, len(o.tasks))
	for id, t := range o.tasks {
		a := *t.common
		a.Task, s.Tasks[id] = t.task, &a
	}
	return &s
}

// advance recomputes the assignments of only the given tasks and returns the frames that update the node.
// This avoids a full recomputation when a node has hundreds of tasks that start one after another. ok is
// false if more than these tasks may have changed. In that case, o is still equivalent to its previous state.
func (o *ownPart) advance(v *store.View, now tables, ids map[string]bool) (frames []leaderFrame, ok bool) {
	var next []*api.Assignment
	for id, news := range ids {
		t, ok := v.Tasks.Get(id)
		if !ok {
			return nil, false // The task was removed, so the node may no longer need some other objects.
		}
		old, had := o.tasks[id]
		if had && !news && sameTask(old.task, t) {
			o.tasks[t.ID] = ownTask{t, old.common}
			continue
		}
		a := assignment(v, t, now)
		if a == nil || t.NodeID != o.rest.Node.ID || had && old.common.Revision.ID != a.Revision.ID || o.mayLack(v, a) {
			return nil, false
		}
		next = append(next, a)
	}
	for _, a := range next {
		if o.common[a.Revision] == nil {
			frames = append(frames, leaderFrame{Revision: a.Revision})
		}
		if old, had := o.tasks[a.Task.ID]; !had || !sameCommon(old.common, a) || !sameTask(old.task, a.Task) {
			frames = append(frames, taskFrame(a))
		}
		o.put(*a)
	}
	return frames, true
}

// mayLack reports whether a task may need secrets, configs or networks that the node has not been sent yet.
func (o *ownPart) mayLack(v *store.View, a *api.Assignment) bool {
	template := &a.Revision.Spec.TaskTemplate
	if c := template.ContainerSpec; c != nil && len(c.Secrets)+len(c.Configs) > 0 || len(api.NodeLocalNetworks(template, v.Networks.Get)) > 0 {
		return true
	}
	return slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool { return o.rest.Networks[at.NetworkID] == nil })
}
