package control

import (
	"cmp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// withNames completes the entries that a node has made from the paths of requests, where clients usually put IDs.
// The names are stored, because the log outlives the objects.
func withNames(v *store.View, batch []api.AuditEntry) []api.AuditEntry {
	batch = slices.Clone(batch)
	for i := range batch {
		e := &batch[i]
		if e.ID != "" || e.Action == "create" {
			continue
		}
		ref, _, _ := strings.Cut(e.Name, "/") // A read may have a suffix, as in ID/logs.
		o, ok := findLogged(v, api.Kind(e.Kind), ref)
		if !ok {
			continue
		}
		name, stack := loggedName(v, o)
		e.ID = o.GetMeta().ID
		e.Name = name + strings.TrimPrefix(e.Name, ref)
		e.Stack = cmp.Or(e.Stack, stack)
	}
	return batch
}

func findLogged(v *store.View, kind api.Kind, ref string) (api.Object, bool) {
	switch kind {
	case api.KindService:
		if s, ok := v.Services.Get(ref); ok {
			return s, true
		}
		return v.Services.One(store.ByName, ref)
	case api.KindTask:
		return v.Tasks.Get(ref)
	case api.KindNode:
		return v.Nodes.Get(ref)
	case api.KindNetwork:
		return v.Networks.Get(ref)
	case api.KindSecret, api.KindConfig:
		return v.Files(kind).Get(ref)
	}
	return nil, false
}

func loggedName(v *store.View, o api.Object) (name, stack string) {
	t, isTask := o.(*api.Task)
	if !isTask {
		return rulesOf(o).logAs(o)
	}
	s, ok := v.Services.Get(t.ServiceID)
	if !ok {
		return t.ID, ""
	}
	return api.TaskName(s.Spec.Name, t), s.Spec.Labels[api.StackLabel]
}
