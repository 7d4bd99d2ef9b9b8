package networkapi

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// checkRanges rejects a subnet that the user chose if a node already uses those IP addresses for something else.
func checkRanges(v *store.View, subnet netip.Prefix) error {
	var pools []netip.Prefix
	if c := v.Cluster(); c != nil {
		pools = c.Pools()
	}
	for n := range v.Nodes.All() {
		if n.NeverHasNetworks() {
			continue
		}
		avoidable := api.Avoidable(n.Ranges, pools)
		for _, r := range n.Ranges {
			if r.Forbids(subnet) && (r.Use == api.RangeContainers || slices.Contains(avoidable, r)) {
				return control.Invalid("subnet %s overlaps %s, which node %s uses itself: "+
					"choose addresses that no node uses, or move that range to other addresses; if it was just removed, try again in a few seconds",
					subnet, r, n.Description.Hostname)
			}
		}
	}
	return nil
}

// checkAddressConflict rejects attaching a container to a network if the node's engine has other containers with
// addresses in that network's subnet. The attached container would receive their requests.
func checkAddressConflict(v *store.View, node *api.Node, n *api.Network) error {
	c := v.Cluster()
	if c == nil {
		return nil
	}
	if in, out := node.ConflictingRange(n, c.Pools()); out {
		return fmt.Errorf(
			"node %s cannot attach containers to network %s: the network's addresses overlap %s on that node",
			node.Description.Hostname,
			n.Spec.Name,
			in,
		)
	}
	return nil
}
