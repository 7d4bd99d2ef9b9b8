package orchestrator

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// rangesInUse returns the IP ranges that nodes use for purposes other than cluster networks. Each range is
// listed once, with the name of one node that uses it. Nodes without cluster networks are ignored.
func rangesInUse(v *store.View) (all []api.Range) {
	type use struct {
		netip.Prefix
		api.RangeUse
	}
	seen := map[use]bool{}
	for n := range v.Nodes.All() {
		for _, r := range n.Ranges {
			if key := (use{r.Prefix, r.Use}); !n.NeverHasNetworks() && !seen[key] {
				seen[key] = true
				r.Owner += " on node " + n.Description.Hostname
				all = append(all, r)
			}
		}
	}
	return all
}

// maxListedRanges is the maximum number of IP ranges that an error message lists.
const maxListedRanges = 3

// withHostRanges extends the error of a failed subnet allocation with the IP ranges that are already in use on
// the hosts.
func withHostRanges(err error, inUse []api.Range, grounds []netip.Prefix) error {
	there := slices.DeleteFunc(slices.Clone(inUse), func(r api.Range) bool { return !slices.ContainsFunc(grounds, r.Prefix.Overlaps) })
	if len(there) == 0 {
		return err
	}
	slices.SortStableFunc(there, func(a, b api.Range) int { return a.Prefix.Bits() - b.Prefix.Bits() })
	err = fmt.Errorf("%w; hosts use %s", err, there[0])
	for _, r := range there[1:min(len(there), maxListedRanges)] {
		err = fmt.Errorf("%w, %s", err, r)
	}
	if more := len(there) - maxListedRanges; more > 0 {
		err = fmt.Errorf("%w and %d more", err, more)
	}
	return err
}
