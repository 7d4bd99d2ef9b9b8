package store

import "shoal/internal/api"

// Only returns the view without the objects that see rejects: readers find no trace of them.
// It costs nothing until it is read.
func (v *View) Only(see func(api.Object) bool) *View {
	out := *v
	out.Services = only(v.Services, see)
	out.Revisions = only(v.Revisions, see)
	out.Tasks = only(v.Tasks, see)
	out.Networks = only(v.Networks, see)
	out.Secrets = only(v.Secrets, see)
	out.Configs = only(v.Configs, see)
	out.Quotas = only(v.Quotas, see)
	out.GitStacks = only(v.GitStacks, see)
	out.Hooks = only(v.Hooks, see)
	out.Volumes = only(v.Volumes, see)
	return &out
}

func only[T api.Object](t Table[T], see func(api.Object) bool) Table[T] {
	return Table[T]{rows: t.rows, see: see}
}
