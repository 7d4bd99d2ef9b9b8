package volumes

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A service can only fail over if the replicas of all its volumes come from the same transfer. Such volumes
// are called partners. Their replicas must stay in sync with each other even while no service ties the
// volumes into one group.

// partners is a set of volumes whose replicas come from the same transfer.
type partners struct {
	firstUnused map[string]*Use // by home node ID
	// lost lists the volumes that have lost their data, and restoring lists the volumes that are being
	// restored from a backup. Both kinds may still need a failover.
	lost, restoring []*Use
}

// findPartners sets the partners of all volumes. It keeps unused partner volumes in one group, because their
// service may be deployed again.
func findPartners(volumes []*Use) {
	type transfer struct {
		nodeID string
		at     int64
	}
	all := map[transfer]*partners{}
	for _, u := range volumes {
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

// awaitsPartner reports whether the replicas of a group must not be changed, because a volume outside the
// group may still need to fail over together with them.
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
