package session

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// When another machine takes over a node's identity, the previous machine may only be disconnected, and may
// still be running its exclusive tasks. These tasks are fenced until their leases have expired: the new
// machine can neither renew such a lease, nor end it early by reporting that it does not have the container.

// setMachine stores the machine identity from a Hello frame in next, which is a copy of the node n. It also
// updates the list of fenced tasks.
func setMachine(v *store.View, n, next *api.Node, h *Hello) {
	next.Machine, next.Fenced = h.Machine, nil
	other := isOtherMachine(n, h.Machine, h.Addr)
	if other {
		// Clear the duplicate record, because the machine that was rejected as a duplicate may be the one
		// that is taking over.
		next.Duplicate = api.Duplicate{}
	}
	if !other && len(n.Fenced) == 0 {
		return
	}
	for t := range v.Tasks.By(store.ByNode, n.ID) {
		if t.Leased && (other || slices.Contains(n.Fenced, t.ID)) {
			next.Fenced = append(next.Fenced, t.ID)
		}
	}
}

// isFenced reports whether a task may still run on the machine that had the node's identity before.
func (c *conn) isFenced(taskID string) bool {
	if !slices.Contains(c.fenced, taskID) {
		return false
	}
	t, ok := c.server.cfg.Store.View().Tasks.Get(taskID)
	return ok && t.Leased
}
