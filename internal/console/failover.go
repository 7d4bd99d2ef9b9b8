package console

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// failoverOffer describes a volume whose home node is down, and the volume replicas that can replace it.
type failoverOffer struct {
	volumeRow
	Replicas []api.CopyStatus // The newest is first.
	Allowed  bool             // Allowed is true if the viewer may start a failover.
}

// failoverOffers returns an offer for the first few volumes that are down and have a usable volume replica.
func (v *visit) failoverOffers(volumes ...volumeRow) (offers []failoverOffer) {
	for _, row := range volumes {
		if row.State != "down" || row.Usable == 0 || len(offers) == maxProblemsShown {
			continue
		}
		replicas := slices.DeleteFunc(slices.Clone(row.Copies), func(c api.CopyStatus) bool { return c.Down || c.At.IsZero() })
		slices.SortStableFunc(replicas, func(a, b api.CopyStatus) int { return b.At.Compare(a.At) })
		offers = append(offers, failoverOffer{volumeRow: row, Replicas: replicas, Allowed: v.require(needsAdmin) == nil})
	}
	return offers
}
