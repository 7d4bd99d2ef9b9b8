package lb

import (
	"slices"

	"shoal/cluster/api"
)

// An update keeps an old task beside its replacement until the new version has proved itself. Clients get the new version
// at once, and the old task is a standby: each node returns to it as soon as the replacement is not usable.

// slotKey identifies a slot. The slots of a global service have no numbers.
type slotKey struct {
	number int
	node   string
}

func slotOf(b *api.Backend) slotKey {
	if b.Slot == 0 {
		return slotKey{node: b.NodeID}
	}
	return slotKey{number: b.Slot}
}

// withoutStandbys returns a predicate that is like fit, but refuses a task whose slot has a usable task of a later revision.
func (n entry) withoutStandbys(e *api.Endpoint, network string, fit test) test {
	if !slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.Revision != e.Backends[0].Revision }) {
		return fit
	}
	latest := map[slotKey]uint64{}
	for i := range e.Backends {
		if b := &e.Backends[i]; fit(b) && listens(b) && n.addr(b, network).IsValid() {
			latest[slotOf(b)] = max(latest[slotOf(b)], b.Revision)
		}
	}
	return func(b *api.Backend) bool { return fit(b) && b.Revision >= latest[slotOf(b)] }
}
