package lb

import (
	"math"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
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
//
// A task without a published port, a route or a health check runs before it listens. As long as it listens on no port,
// the predicate refuses it in favor of the usable tasks of earlier revisions.
func (n entry) withoutStandbys(e *api.Endpoint, network string, fit test) test {
	if !slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.Revision != e.Backends[0].Revision }) {
		return fit
	}
	latest, earliest := map[slotKey]uint64{}, uint64(math.MaxUint64)
	for i := range e.Backends {
		if b := &e.Backends[i]; fit(b) && listens(b) && n.addr(b, network).IsValid() {
			latest[slotOf(b)] = max(latest[slotOf(b)], b.Revision)
			earliest = min(earliest, b.Revision)
		}
	}
	return func(b *api.Backend) bool {
		isStarting := b.Listening != nil && b.Listening.NoPorts && b.Revision > earliest
		return fit(b) && !isStarting && b.Revision >= latest[slotOf(b)]
	}
}
