package releases

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The functions in this file work on all three kinds: api.StoredRelease, api.StackOrigin and api.DeploymentOrder.

// Kinds returns the kinds that a feed must watch to get all changes to the objects of this package, followed by others.
func Kinds(others ...api.Kind) []api.Kind {
	return append([]api.Kind{api.KindRelease, api.KindStackOrigin, api.KindDeploymentOrder}, others...)
}

// StackOf returns the stack of an object from such a feed. It returns "" for nil, and for the objects of other packages.
func StackOf(o api.Object) string {
	switch o := o.(type) {
	case *api.StoredRelease:
		return o.Stack
	case *api.StackOrigin:
		return o.Stack
	case *api.DeploymentOrder:
		return o.Stack
	}
	return ""
}

// Delete removes an object. A release is removed with its state.
func Delete(tx *store.Tx, o api.Object) error {
	if r, ok := o.(*api.StoredRelease); ok {
		for _, id := range r.StateChunks {
			if err := tx.Delete(api.KindChunk, id); err != nil {
				return err
			}
		}
	}
	return tx.Delete(o.Kind(), o.GetMeta().ID)
}
