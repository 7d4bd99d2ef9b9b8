package session

import (
	"fmt"
	"iter"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// recordProxySource stores, once, whether the reverse proxy connects from a private IP address by default. Applications
// in a cluster that comes from release 0.3.0 have only seen private addresses, and may refuse others. It must be called
// before a node's features are replaced, because they show which release the cluster has run.
func recordProxySource(tx *store.Tx) error {
	c := tx.Cluster()
	if c == nil || c.PrivateSource != nil {
		return nil
	}
	c = c.CloneForSystemUpdate()
	c.PrivateSource = new(comesFromRelease03(&tx.View) && PrivateSourceOverlap(c.Underlay, tx.Networks.All(), tx.Nodes.All()) == "")
	return tx.Put(c)
}

// comesFromRelease03 reports whether a node last ran release 0.3.0, and none release 0.4.0. When the first newer manager
// becomes the leader, at least the previous leader is still stored with its old release.
func comesFromRelease03(v *store.View) (found bool) {
	for n := range v.Nodes.All() {
		if api.VersionOf(n.Features) == api.Version04 {
			return false
		}
		found = found || n.LastRan03()
	}
	return found
}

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
