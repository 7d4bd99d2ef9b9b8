package volumes

import (
	"slices"

	"shoal/internal/api"
)

// A service can only fail over to replicas of all its volumes from the same transfer. These volumes are partners.
// Their replicas must stay together also while no service holds them in one group.

// partners are the volumes with replicas from one transfer.
type partners struct {
	firstUnused map[string]*Use // by home
	// lost have lost their data, and restoring are getting a backup's. Both may still need a failover.
	lost, restoring []*Use
}

// findPartners sets the partners of all volumes, and keeps unused partners in one group: their service may be
// deployed again.
func (s *Survey) findPartners() {
	type transfer struct {
		nodeID string
		at     int64
	}
	all := map[transfer]*partners{}
	for _, u := range s.Volumes {
		for _, c := range u.Copies {
			if c.At.IsZero() || c.Unwanted {
				continue
			}
			t := transfer{c.NodeID, c.At.UnixNano()}
			if all[t] == nil {
				all[t] = &partners{firstUnused: map[string]*Use{}}
			}
			all[t].add(u)
		}
	}
}

func (p *partners) add(u *Use) {
	u.partners = append(u.partners, p)
	if u.Lost != "" {
		p.lost = append(p.lost, u)
	}
	if u.Operation != nil && u.Operation.Kind == api.OperationRestore {
		p.restoring = append(p.restoring, u)
	}
	switch first := p.firstUnused[u.Home]; {
	case len(u.Users) > 0:
	case first == nil:
		p.firstUnused[u.Home] = u
	default:
		first.with = appendNew(first.with, u)
		u.with = appendNew(u.with, first)
	}
}

// awaitsPartner reports whether the replicas of a group must stay as they are, because a volume outside the group
// may still fail over with them.
func (g Group) awaitsPartner() bool {
	isOutside := func(u *Use) bool { return !slices.Contains(g, u) }
	for _, u := range g {
		for _, p := range u.partners {
			if slices.ContainsFunc(p.restoring, isOutside) || len(u.Users) == 0 && slices.ContainsFunc(p.lost, isOutside) {
				return true
			}
		}
	}
	return false
}
