package overlay

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// confinedAddresses returns the sorted IPv4 and IPv6 addresses of this node's tasks that may not open outbound connections.
func confinedAddresses(state *api.NodeState) (all []netip.Addr) {
	isConfined := func(a *api.Assignment) bool { return a.Revision != nil && api.BlocksOutbound(a.Revision.Spec.Labels) }
	hasAny := false
	for _, a := range state.Tasks {
		hasAny = hasAny || isConfined(a)
	}
	if !hasAny {
		return nil
	}
	for at, a := range ownTasks(state) {
		if !isConfined(a) {
			continue
		}
		all = append(all, at.addr)
		if six := state.Networks[at.network].IPv6Of(at.addr); six.IsValid() {
			all = append(all, six)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
