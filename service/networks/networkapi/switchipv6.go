package networkapi

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// SetDefaultIPv6 sets whether new networks get IPv6 by default. Existing networks are not affected.
func SetDefaultIPv6(ctx context.Context, c *control.Control, want api.DefaultIPv6) (api.DefaultIPv6, error) {
	return want, c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		switch {
		case cl == nil:
			return control.ErrNoCluster
		case cl.IPv6Pool.IsValid() == want.Enabled:
			return nil
		case want.Enabled:
			if err := allHaveIPv6(&tx.View); err != nil {
				return err
			}
		}
		return PutIPv6Default(tx, want.Enabled)
	})
}

// PutIPv6Default stores whether new networks get IPv6 by default. It also updates Spec.IPv6Enabled of the networks to
// match; see markIPv6.
func PutIPv6Default(tx *store.Tx, enabled bool) error {
	cl := tx.Cluster().CloneForSystemUpdate()
	pool := cmp.Or(knownPool(cl), earlierPool(tx, cl))
	cl.IPv6Pool, cl.OptionalIPv6Pool = netip.Prefix{}, pool
	if enabled {
		cl.IPv6Pool, cl.OptionalIPv6Pool = pool, netip.Prefix{}
	}
	if err := tx.Put(cl); err != nil {
		return err
	}
	for _, n := range slices.Collect(tx.Networks.All()) {
		if !n.IPv6.IsValid() || n.Spec.IPv6Enabled == enabled {
			continue
		}
		n = api.Clone(n)
		markIPv6(n, cl)
		if err := tx.Put(n); err != nil {
			return err
		}
	}
	return nil
}

// markIPv6 sets the stored Spec.IPv6Enabled of an overlay network, but only while IPv6 is the cluster's
// default. The reason is that package migration turns that default on if it finds a network with the flag set.
// Network.IPv6 determines whether a network actually has IPv6.
func markIPv6(n *api.Network, cl *api.Cluster) {
	n.Spec.IPv6Enabled = n.IPv6.IsValid() && cl.IPv6Pool.IsValid()
}

// knownPool returns the cluster's IPv6 address pool, or the zero prefix if the cluster has no pool yet.
func knownPool(cl *api.Cluster) netip.Prefix { return cmp.Or(cl.IPv6Pool, cl.OptionalIPv6Pool) }

// EnableIPv6 enables IPv6 on a network. It affects only tasks and containers that start afterwards.
func EnableIPv6(ctx context.Context, c *control.Control, ref string) error {
	return updateOverlay(ctx, c, ref, func(tx *store.Tx, n *api.Network) error {
		if n.IPv6.IsValid() {
			return nil
		}
		pool, err := poolForIPv6(tx, tx.Cluster())
		if err != nil {
			return err
		}
		n = api.Clone(n)
		n.IPv6 = cmp.Or(n.FormerIPv6, pool) // Reuse the former prefix, because running containers may still have addresses in it.
		n.FormerIPv6 = netip.Prefix{}
		if n.IPv6 != pool && n.Spec.IPAMOptions != nil {
			o := cloneIPAM(n.Spec.IPAMOptions)
			o.Configs = append(o.Configs, swarm.IPAMConfig{Subnet: n.IPv6.String()})
			n.Spec.IPAMOptions = o
		}
		markIPv6(n, tx.Cluster())
		return tx.Put(n)
	})
}

// DisableIPv6 disables IPv6 on a network. It removes the network's AAAA records, and tasks and containers
// that start afterwards get no IPv6 address on the network. Running containers keep their addresses and
// connections.
func DisableIPv6(ctx context.Context, c *control.Control, ref string) error {
	return updateOverlay(ctx, c, ref, func(tx *store.Tx, n *api.Network) error {
		former := n.RoutedIPv6()
		if !former.IsValid() {
			return nil
		}
		if n.Spec.Ingress {
			if err := checkNoIPv6Ports(&tx.View); err != nil {
				return err
			}
		}
		n = api.Clone(n)
		n.IPv6, n.FormerIPv6 = netip.Prefix{}, netip.Prefix{}
		if hasIPv6Containers(&tx.View, n) {
			n.FormerIPv6 = former
		}
		if n.Spec.IPAMOptions != nil {
			o := cloneIPAM(n.Spec.IPAMOptions)
			o.Configs = slices.DeleteFunc(o.Configs, func(c swarm.IPAMConfig) bool { return strings.Contains(c.Subnet, ":") })
			n.Spec.IPAMOptions = o
		}
		markIPv6(n, tx.Cluster())
		return tx.Put(n)
	})
}

// cloneIPAM returns a copy of the options whose Configs may be changed. A clone of a network shares its options with
// the stored network.
func cloneIPAM(o *swarm.IPAMOptions) *swarm.IPAMOptions {
	o = api.Clone(o)
	o.Configs = slices.Clone(o.Configs)
	return o
}

// updateOverlay looks up an overlay network and calls change with it inside a store transaction. It fails if
// the network is node-local or the cluster state is not initialized.
func updateOverlay(ctx context.Context, c *control.Control, ref string, change func(*store.Tx, *api.Network) error) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNetwork(c.Sees(&tx.View), ref)
		switch {
		case err != nil:
			return err
		case n.NodeLocal():
			return control.Invalid("network %s has driver %s, and only overlay networks can turn IPv6 on or off: create another network", n.Spec.Name, n.Driver())
		case tx.Cluster() == nil:
			return control.ErrNoCluster
		}
		return change(tx, n)
	})
}

// checkNoIPv6Ports returns an error if a service publishes a port on a specific IPv6 address, which needs IPv6 on
// the ingress network.
func checkNoIPv6Ports(v *store.View) error {
	for s := range v.Services.All() {
		for _, e := range api.HostIPsOf(s.Spec.Labels) {
			if e.Addr.Is6() && !e.Addr.IsUnspecified() && api.PublishesIngress(&s.Spec) {
				return control.Invalid("the ingress network needs IPv6: service %s publishes a port on %s: change its label %s first",
					s.Spec.Name, e.Addr, api.HostIPLabel)
			}
		}
	}
	return nil
}

// hasIPv6Containers reports whether a task or a standalone container has an IPv6 address on a network.
func hasIPv6Containers(v *store.View, n *api.Network) bool {
	dual := func(at api.Attachment) bool { return at.NetworkID == n.ID && at.Dual }
	for t := range v.Tasks.By(store.ByNetwork, n.ID) {
		if !api.Terminal(t.Status.State) && slices.ContainsFunc(t.Networks, dual) {
			return true
		}
	}
	for a := range v.ContainerAttachments.By(store.ByNetwork, n.ID) {
		if a.Dual {
			return true
		}
	}
	return false
}

// ReleaseFormerIPv6 releases the former IPv6 prefixes that no container uses anymore. It runs when a manager becomes the leader.
func ReleaseFormerIPv6(ctx context.Context, c *control.Control) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		for _, n := range slices.Collect(tx.Networks.All()) {
			if !n.FormerIPv6.IsValid() || hasIPv6Containers(&tx.View, n) {
				continue
			}
			n = api.Clone(n)
			n.FormerIPv6 = netip.Prefix{}
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
}

// earlierPool returns the IPv6 pool for a cluster that has none. It takes the pool from a network that records it, and
// otherwise derives the default pool from the cluster ID.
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
