package store

import "github.com/shoal-cluster/shoal/cluster/api"

// Only returns a view that hides, in every table, the objects for which the function see returns false. Only
// Table.Len and the keys of indexes still include the hidden objects. Filtering has no cost until the view is
// read.
func (v *View) Only(see func(api.Object) bool) *View {
	out := *v
	for i := range kinds {
		kinds[i].slot(&out).see = see
	}
	return &out
}
