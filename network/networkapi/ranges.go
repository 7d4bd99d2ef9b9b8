package networkapi

import (
	"fmt"
	"net/netip"
	"slices"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// checkRanges rejects a subnet chosen by the user if a node uses it for something else.
func checkRanges(v *store.View, subnet netip.Prefix) error {
	var pools []netip.Prefix
	if c := v.Cluster(); c != nil {
		pools = c.Pools()
	}
	for n := range v.Nodes.All() {
		if n.Networkless != "" {
			continue
		}
		avoidable := api.Avoidable(n.Ranges, pools)
		for _, r := range n.Ranges {
			if r.Forbids(subnet) && (r.Use == api.RangeContainers || slices.Contains(avoidable, r)) {
				return control.Invalid("subnet %s overlaps %s, which node %s uses itself: choose addresses that no node uses, or give that one others; if it was just removed, try again in a few seconds",
					subnet, r, n.Description.Hostname)
			}
		}
	}
	return nil
}

// checkKeepsOut rejects a container on a node whose engine has other containers with
// the network's addresses: it would get their requests.
func checkKeepsOut(v *store.View, node *api.Node, n *api.Network) error {
	c := v.Cluster()
	if c == nil {
		return nil
	}
	if in, out := node.KeepsOut(n, c.Pools()); out {
		return fmt.Errorf("node %s can attach nothing to network %s: the network has addresses of %s there", node.Description.Hostname, n.Spec.Name, in)
	}
	return nil
}
