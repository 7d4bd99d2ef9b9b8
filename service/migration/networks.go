package migration

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// recordProxySource stores whether the reverse proxy connects from a private IP address by default. Applications in a
// cluster that comes directly from release 0.3.0 have only seen private addresses, and may refuse others.
func recordProxySource(ctx context.Context, s *store.Store) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		c := tx.Cluster()
		if c == nil || c.PrivateSource != nil {
			return nil
		}
		isRangeFree := session.PrivateSourceOverlap(c.Underlay, tx.Networks.All(), tx.Nodes.All()) == ""
		c = c.CloneForSystemUpdate()
		c.PrivateSource = new(comesFromRelease03(&tx.View) && isRangeFree)
		return tx.Put(c)
	})
}

// comesFromRelease03 reports whether a node last ran release 0.3.0, and none release 0.4.0. The nodes have not connected
// to this leader yet, so their records still have the features of their old releases.
func comesFromRelease03(v *store.View) (found bool) {
	const since03, since04 api.Feature = "underlay", "data-safety"
	for n := range v.Nodes.All() {
		switch {
		case api.VersionOf(n.Features) != 0:
		case slices.Contains(n.Features, since04):
			return false
		case slices.Contains(n.Features, since03):
			found = true
		}
	}
	return found
}

// restoreIPv6 repairs the IPv6 settings of a cluster in which leaders of different releases have alternated. Release 0.2.0
// drops the prefixes, and release 0.3.0 turns the cluster's default on when a network requests IPv6.
func restoreIPv6(ctx context.Context, s *store.Store) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		if tx.Cluster() == nil {
			return nil
		}
		if err := restoreIPv6Default(tx); err != nil {
			return err
		}
		for _, n := range slices.Collect(tx.Networks.All()) {
			if !n.Spec.IPv6Enabled || n.NodeLocal() || n.IPv6.IsValid() {
				continue
			}
			n = api.Clone(n)
			n.IPv6 = cmp.Or(chosenIPv6Subnet(n), tx.Cluster().IPv6Pool, tx.Cluster().OptionalIPv6Pool)
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
}

// restoreIPv6Default derives the cluster's default from its networks. They have Spec.IPv6Enabled only while it is on.
func restoreIPv6Default(tx *store.Tx) error {
	c := tx.Cluster()
	var marked, unmarked bool
	for n := range tx.Networks.All() {
		marked = marked || n.Spec.IPv6Enabled && !n.NodeLocal()
		unmarked = unmarked || !n.Spec.IPv6Enabled && n.IPv6.IsValid()
	}
	switch {
	case unmarked && (marked || !c.OptionalIPv6Pool.IsValid()):
		return networkapi.PutIPv6Default(tx, false)
	case marked && !c.IPv6Pool.IsValid():
		return networkapi.PutIPv6Default(tx, true)
	}
	return nil
}

// chosenIPv6Subnet returns the IPv6 subnet in a network's spec, or the zero prefix.
func chosenIPv6Subnet(n *api.Network) netip.Prefix {
	if n.Spec.IPAMOptions == nil {
		return netip.Prefix{}
	}
	for _, c := range n.Spec.IPAMOptions.Configs {
		if p, err := netip.ParsePrefix(c.Subnet); err == nil && p.Addr().Is6() {
			return p
		}
	}
	return netip.Prefix{}
}
