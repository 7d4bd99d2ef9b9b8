package session

import (
	"fmt"
	"iter"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// PrivateSourceOverlap names what already uses IP addresses of api.PrivateSourceRange, or returns "".
func PrivateSourceOverlap(underlay api.Underlay, networks iter.Seq[*api.Network], nodes iter.Seq[*api.Node]) string {
	if underlay.Pool.Overlaps(api.PrivateSourceRange) {
		return fmt.Sprintf("%s of the WireGuard network between the nodes", underlay.Pool)
	}
	for n := range networks {
		for _, s := range n.Subnets {
			if s.Prefix.Overlaps(api.PrivateSourceRange) {
				return fmt.Sprintf("%s of network %s", s.Prefix, n.Spec.Name)
			}
		}
	}
	for n := range nodes {
		for _, r := range api.Avoidable(n.Ranges, []netip.Prefix{api.DefaultPool}) {
			if r.Forbids(api.PrivateSourceRange) {
				return fmt.Sprintf("%s on node %s", r, n.Description.Hostname)
			}
		}
	}
	return ""
}
