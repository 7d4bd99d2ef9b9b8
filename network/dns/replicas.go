package dns

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// replica is a task that may answer for the name of its slot.
type replica struct {
	addr netip.Addr
	// isReady is false for a starting task, and listens is false for a ready task that listens on no port yet.
	isReady, listens bool
	revision         uint64
}

// precedes reports whether r answers instead of another task in its slot. As for virtual IPs, the later revision gets the
// clients as soon as it can serve them.
func (r replica) precedes(other replica) bool {
	switch {
	case r.isReady != other.isReady:
		return r.isReady
	case r.listens != other.listens:
		return r.listens
	}
	return r.revision > other.revision
}

// replicas adds the name PROJECT-SERVICE-NUMBER for each slot of a service.
func (n *Network) replicas(e *api.Endpoint, id string, muted map[string]bool) {
	if e.Stack == "" {
		return
	}
	slots := map[int]replica{}
	offer := func(slot int, nodeID string, networks []api.Attachment, r replica) {
		for _, at := range networks {
			if had, ok := slots[slot]; at.NetworkID == id && !muted[nodeID] && (!ok || r.precedes(had)) {
				r.addr = at.Addr.Addr()
				slots[slot] = r
			}
		}
	}
	for _, b := range e.Backends {
		listens := b.Listening == nil || !b.Listening.NoPorts
		offer(b.Slot, b.NodeID, b.Networks, replica{isReady: true, listens: listens, revision: b.Revision})
	}
	for _, t := range e.Starting {
		offer(t.Slot, t.NodeID, t.Networks, replica{})
	}
	for slot, r := range slots {
		name := e.ReplicaName(e.Stack, slot)
		if name == "" {
			continue
		}
		// The name counts as an alias, because the stacks shop and shop-web could both have shop-web-db-1.
		n.add(e, n.ofAliases(e), lower(name), r.addr)
		if e.PreviewOf != "" { // The files of a preview environment name the original project.
			n.add(e, nil, lower(e.ReplicaName(e.PreviewOf, slot)), r.addr)
		}
	}
}
