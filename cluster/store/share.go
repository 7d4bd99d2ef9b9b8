package store

import (
	"slices"
	"unique"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// share saves memory by making a decoded task reuse the strings of the objects that it refers to. Otherwise
// each task would have its own copies of these strings, and one service may have 100,000 tasks.
func (v *View) share(o api.Object) {
	t, ok := o.(*api.Task)
	if !ok {
		return
	}
	t.DesiredState, t.Status.State = api.SharedState(t.DesiredState), api.SharedState(t.Status.State)
	// Most tasks have one of a few status messages, so the string is interned.
	t.Status.Message = unique.Make(t.Status.Message).Value()
	t.ServiceID = sharedID(&v.Services, t.ServiceID)
	t.Revision = sharedID(&v.Revisions, t.Revision)
	t.NodeID = sharedID(&v.Nodes, t.NodeID)
	t.Home = sharedID(&v.Nodes, t.Home)
	r, _ := v.Revisions.Get(t.Revision)
	for i := range t.Networks {
		a := &t.Networks[i]
		a.NetworkID = sharedID(&v.Networks, a.NetworkID)
		if r == nil || len(a.Aliases) == 0 {
			continue
		}
		for _, n := range r.Spec.TaskTemplate.Networks {
			if slices.Equal(a.Aliases, n.Aliases) {
				a.Aliases = n.Aliases
			}
		}
	}
}

// sharedID returns the ID string of the stored object with this ID, so that the string's memory is shared. If
// there is no such object, it returns id unchanged.
func sharedID[T api.Object](t *Table[T], id string) string {
	if id == "" {
		return ""
	}
	if o, ok := t.Get(id); ok {
		return o.GetMeta().ID
	}
	return id
}
