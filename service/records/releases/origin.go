package releases

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Origin returns the recorded origin of a stack, or the zero value.
func Origin(v *store.View, stack string) api.Origin { return storedOrigin(v, stack).Origin }

// PutOrigin records the origin of a stack.
func PutOrigin(tx *store.Tx, stack string, origin api.Origin) error {
	stored := storedOrigin(&tx.View, stack)
	stored.Origin = origin
	return tx.Put(stored)
}

// storedOrigin returns a copy of a stack's origin, or a new object if the stack has none.
func storedOrigin(v *store.View, stack string) *api.StackOrigin {
	if stored, ok := v.StackOrigins.One(store.ByName, stack); ok {
		return new(*stored)
	}
	return &api.StackOrigin{Meta: api.Meta{ID: api.NewID()}, Stack: stack}
}

// OrphanedOrigins returns the origins of stacks without releases.
func OrphanedOrigins(v *store.View) []*api.StackOrigin {
	all := slices.Collect(v.StackOrigins.All())
	return slices.DeleteFunc(all, func(o *api.StackOrigin) bool { return len(Of(v, o.Stack)) > 0 })
}
