package session

import (
	"slices"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// ownPart is what a session keeps of ownState. A cluster may have a million tasks, and the
// assignments of those of one revision nearly always differ only in the task: they share the rest.
type ownPart struct {
	rest   *api.NodeState // without tasks
	tasks  map[string]ownTask
	common map[*api.Revision]*api.Assignment // the latest for each revision of the tasks
}

// ownTask is an assignment in two parts.
type ownTask struct {
	task   *api.Task
	common *api.Assignment // without a task
}

// keep takes a state apart.
func keep(s *api.NodeState) *ownPart {
	o := &ownPart{rest: s, tasks: make(map[string]ownTask, len(s.Tasks)), common: map[*api.Revision]*api.Assignment{}}
	for _, a := range s.Tasks {
		o.put(*a)
	}
	s.Tasks = nil
	return o
}

func (o *ownPart) put(a api.Assignment) {
	t := ownTask{task: a.Task, common: o.common[a.Revision]}
	if a.Task = nil; t.common == nil || !sameCommon(t.common, &a) {
		t.common = new(a)
		o.common[a.Revision] = t.common
	}
	o.tasks[t.task.ID] = t
}

// state puts it together again. It is nil if o is.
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

// advance compiles some of the tasks again, and returns the frames for that: a node may have
// hundreds, which start one after the other. ok is false if more than the tasks themselves may
// differ; then o is as good as before.
func (o *ownPart) advance(v *store.View, now tables, ids map[string]bool) (frames []leaderFrame, ok bool) {
	var next []*api.Assignment
	for id, news := range ids {
		t, ok := v.Tasks.Get(id)
		if !ok {
			return nil, false // the node may need less than before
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

// mayLack reports whether a task may need other files or networks than the node has.
func (o *ownPart) mayLack(v *store.View, a *api.Assignment) bool {
	template := &a.Revision.Spec.TaskTemplate
	if c := template.ContainerSpec; c != nil && len(c.Secrets)+len(c.Configs) > 0 || len(api.NodeLocalNetworks(template, v.Networks.Get)) > 0 {
		return true
	}
	return slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool { return o.rest.Networks[at.NetworkID] == nil })
}
