package networkapi

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// RestoreIPv6 runs when a manager becomes the leader. It repairs IPv6 settings that leaders running earlier
// releases have changed or dropped, and releases former IPv6 prefixes that no container uses anymore.
func RestoreIPv6(ctx context.Context, c *control.Control) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if tx.Cluster() == nil {
			return nil
		}
		if err := restorePool(tx); err != nil {
			return err
		}
		for _, n := range slices.Collect(tx.Networks.All()) {
			if restored := restoredNetwork(tx, n); restored != nil {
				if err := tx.Put(restored); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// restorePool restores the cluster's IPv6 pool and its IPv6 default for new networks. Earlier releases drop
// the fields that they do not know, and release 0.3.0 turns the default on when a network requests IPv6.
func restorePool(tx *store.Tx) error {
	cl := tx.Cluster()
	// marked is true if some cluster network has the flag Spec.IPv6Enabled set. unmarked is true if some
	// network has an IPv6 prefix but not that flag. The flag is set only while IPv6 is the cluster's default;
	// see markIPv6.
	var marked, unmarked bool
	for n := range tx.Networks.All() {
		marked = marked || n.Spec.IPv6Enabled && !n.NodeLocal()
		unmarked = unmarked || !n.Spec.IPv6Enabled && n.IPv6.IsValid()
	}
	switch {
	case unmarked && (marked || !cl.OptionalIPv6Pool.IsValid()):
		return putDefault(tx, cl.CloneForSystemUpdate(), false)
	case marked && !cl.IPv6Pool.IsValid():
		return putDefault(tx, cl.CloneForSystemUpdate(), true)
	}
	return nil
}

// restoredNetwork returns a copy of a network with repaired IPv6 settings, or nil if the network needs no repair.
func restoredNetwork(tx *store.Tx, n *api.Network) *api.Network {
	switch {
	case n.Spec.IPv6Enabled && !n.NodeLocal() && !n.IPv6.IsValid(): // Release 0.2.0 wrote this network without its IPv6 prefix.
		n = api.Clone(n)
		n.IPv6 = cmp.Or(userSubnet(n), knownPool(tx.Cluster()))
		return n
	case n.FormerIPv6.IsValid() && !hasIPv6Containers(&tx.View, n):
		n = api.Clone(n)
		n.FormerIPv6 = netip.Prefix{}
		return n
	}
	return nil
}

// userSubnet returns the IPv6 subnet in a network's spec; the zero prefix if there is none.
func userSubnet(n *api.Network) netip.Prefix {
	if o := n.Spec.IPAMOptions; o != nil {
		for _, c := range o.Configs {
			if p, err := netip.ParsePrefix(c.Subnet); err == nil && p.Addr().Is6() {
				return p
			}
		}
	}
	return netip.Prefix{}
}

// earlierPool recovers the IPv6 pool that the cluster had before. It takes the pool from a network that still
// records it, and otherwise derives the default pool from the cluster ID.
func earlierPool(tx *store.Tx, cl *api.Cluster) netip.Prefix {
	for n := range tx.Networks.All() {
		// If the prefix is itself one of the network's subnets, a user chose it for this network, and it is
		// not the pool.
		if n.IPv6.IsValid() && !slices.Contains(n.IPv6Subnets(), n.IPv6) {
			return n.IPv6
		}
	}
	return api.IPv6PoolIn(api.UniqueLocal, cl.ID)
}
