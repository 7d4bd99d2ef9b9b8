package releases

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Stack returns a copy of the record of a stack, or a new record if the stack has none.
func Stack(v *store.View, name string) *api.StoredStack {
	if stored, ok := v.StoredStacks.One(store.ByName, name); ok {
		return new(*stored)
	}
	// With the same ID, two transactions that create the record conflict, and the store repeats the second one.
	id := sha256.Sum256([]byte(name))
	return &api.StoredStack{Meta: api.Meta{ID: hex.EncodeToString(id[:12])}, Stack: name}
}

// EditStack changes the record of a stack. It writes nothing if change leaves the record as it is.
func EditStack(tx *store.Tx, name string, change func(*api.StoredStack)) error {
	stack := Stack(&tx.View, name)
	before := *stack
	if change(stack); *stack == before {
		return nil
	}
	return tx.Put(stack)
}

// IsProtected reports whether an administrator has protected a stack. The view must not be filtered for a caller.
func IsProtected(v *store.View, name string) bool {
	stored, ok := v.StoredStacks.One(store.ByName, name)
	return ok && stored.IsProtected
}
