package orchestrator

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// namesake is a task of a removed service whose name is now used by another service.
type namesake struct {
	*api.Task
	fenced bool
}

// followRemoved remembers the name of each removed service until its last task is gone. When a removed
// service is planned, the service that now has its name is planned too, because it may be waiting for those
// tasks to stop.
func (t *leaderState) followRemoved(v *store.View) {
	for id := range t.dirty {
		if _, ok := v.Services.Get(id); ok {
			continue
		}
		name := t.removed[id]
		if r, ok := v.Revisions.One(store.ByService, id); ok {
			name = r.Spec.Name
			t.removed[id] = name
		}
		if _, ok := v.Tasks.One(store.ByService, id); !ok {
			delete(t.removed, id)
		}
		if s, ok := v.Services.One(store.ByName, name); ok {
			t.dirty[s.ID] = true
		}
	}
}

// namesakes returns the tasks of removed services with the same name as s. The tasks of s may have to wait
// for them to stop.
func (t *leaderState) namesakes(v *store.View, s *api.Service) (out []namesake) {
	if s == nil {
		return nil
	}
	for id, name := range t.removed {
		if name != s.Spec.Name {
			continue
		}
		for task := range v.Tasks.By(store.ByService, id) {
			if task.Leased || api.NeedsLease(&s.Spec) {
				r, ok := v.Revisions.Get(task.Revision)
				out = append(out, namesake{task, ok && api.NeedsLease(&r.Spec)})
			}
		}
	}
	slices.SortFunc(out, func(a, b namesake) int { return strings.Compare(a.ID, b.ID) })
	return out
}
