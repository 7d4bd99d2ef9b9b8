package networkapi

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
)

// CheckIPv6 returns why the IPv6 addresses of containers cannot begin with a prefix.
func CheckIPv6(p netip.Prefix) error {
	if p.Bits() > api.IPv6Bits {
		return control.Invalid("subnet %s is too small: at most /%d, as the last 32 bits of an address are the IPv4 address of the same container", p, api.IPv6Bits)
	}
	for _, r := range api.ReservedIPv6 {
		if r.Prefix.Overlaps(p) {
			return control.Invalid("subnet %s: %s %s: choose unique local addresses, such as fd00:1::/64", p, r.Prefix, r.Why)
		}
	}
	return nil
}

// WantedIPv6 returns the IPv6 subnet in a request; the zero one if there is none. Its gateway and
// auxiliary addresses need nothing: no container gets an address that ends in no IPv4 address of the network.
func WantedIPv6(in *network.IPAM) (out netip.Prefix, err error) {
	if in == nil {
		return out, nil
	}
	for _, c := range in.Config {
		p, err := netip.ParsePrefix(c.Subnet)
		switch {
		case err != nil || p.Addr().Is4(): // WantedSubnets checks it
			continue
		case out.IsValid():
			return out, control.Invalid("subnets %s and %s: a network has one IPv6 subnet", out, p)
		}
		if err := CheckIPv6(p); err != nil {
			return out, err
		}
		used := netip.PrefixFrom(p.Masked().Addr(), api.IPv6Bits)
		if r, _ := netip.ParsePrefix(c.IPRange); c.IPRange != "" && (r.Bits() > used.Bits() || !r.Contains(used.Addr())) {
			return out, control.Invalid("IP range %s does not contain %s: the last 32 bits of a container's IPv6 address are its IPv4 address: name a range for that", c.IPRange, used)
		}
		out = p
	}
	return out, nil
}

// ipv6Configs returns the IPv6 subnets of a network as clients see them: each with a gateway, and with what
// the user named.
func ipv6Configs(n *api.Network) (out []swarm.IPAMConfig) {
	for i, p := range n.IPv6Subnets() {
		c := swarm.IPAMConfig{Subnet: p.String()}
		if i < len(n.Subnets) && n.Subnets[i].Gateway.IsValid() {
			c.Gateway = n.IPv6Of(n.Subnets[i].Gateway).String()
		}
		if n.Spec.IPAMOptions != nil {
			for _, named := range n.Spec.IPAMOptions.Configs {
				if subnet, _ := netip.ParsePrefix(named.Subnet); subnet == p {
					c.Range, c.Gateway = named.Range, cmp.Or(named.Gateway, c.Gateway)
				}
			}
		}
		out = append(out, c)
	}
	return out
}

// chooseIPv6 returns what the IPv6 addresses of a new network begin with; the zero prefix if it gets none.
// Networks have IPv6 unless the request says otherwise, or the cluster is older than its networks' IPv6.
func chooseIPv6(tx *store.Tx, req network.CreateRequest) (none netip.Prefix, err error) {
	subnet, err := WantedIPv6(req.IPAM)
	if err != nil {
		return none, err
	}
	c := tx.Cluster()
	switch off := req.EnableIPv6 != nil && !*req.EnableIPv6; {
	case c == nil:
		return none, errdefs.ErrUnavailable.WithMessage("the cluster has no state yet")
	case off && subnet.IsValid():
		return none, control.Invalid("subnet %s: the network is to have no IPv6: leave the subnet out, or --ipv6=false", subnet)
	case off:
		return none, nil
	case req.EnableIPv6 == nil && !subnet.IsValid():
		return c.IPv6Pool, nil
	}
	if !subnet.IsValid() {
		return poolForIPv6(tx, c)
	}
	if err := allHaveIPv6(&tx.View); err != nil {
		return none, err
	}
	if err := checkRanges(&tx.View, subnet); err != nil {
		return none, err
	}
	if host, addr := hostIn(&tx.View, subnet); host != "" {
		return none, control.Invalid("subnet %s has the address of node %s (%s), which the others would not reach any more: choose addresses that no host has", subnet, host, addr)
	}
	taken := []service.TakenSubnet{{Prefix: c.IPv6Pool, Owner: "the cluster's other networks"}}
	for n := range tx.Networks.All() {
		taken = append(taken, service.TakenSubnet{Prefix: n.IPv6, Owner: "network " + n.Spec.Name})
	}
	for _, o := range taken {
		if o.Prefix.IsValid() && o.Prefix.Overlaps(subnet) {
			return none, overlapping(subnet, o)
		}
	}
	return subnet, nil
}

// poolForIPv6 returns what the IPv6 addresses of the cluster's networks begin with, which a cluster from
// before they had any gets now.
func poolForIPv6(tx *store.Tx, c *api.Cluster) (netip.Prefix, error) {
	if err := allHaveIPv6(&tx.View); err != nil || c.IPv6Pool.IsValid() {
		return c.IPv6Pool, err
	}
	c = c.CloneForSystemUpdate()
	c.IPv6Pool = api.IPv6PoolIn(api.UniqueLocal, c.ID)
	return c.IPv6Pool, tx.Put(c)
}

// EnableIPv6 gives a network IPv6, for the tasks and containers that start from now on.
func EnableIPv6(ctx context.Context, c *control.Control, ref string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNetwork(c.Sees(&tx.View), ref)
		if err != nil {
			return err
		}
		switch cluster := tx.Cluster(); {
		case n.NodeLocal():
			return control.Invalid("network %s: the engine of each node makes it, with driver %s: create another one with --ipv6", n.Spec.Name, n.Driver())
		case n.IPv6.IsValid():
			return nil
		case cluster == nil:
			return errdefs.ErrUnavailable.WithMessage("the cluster has no state yet")
		default:
			n = api.Clone(n)
			n.Spec.IPv6Enabled = true
			if n.IPv6, err = poolForIPv6(tx, cluster); err != nil {
				return err
			}
			return tx.Put(n)
		}
	})
}

// allHaveIPv6 returns an error that names a node whose containers cannot have IPv6 addresses.
func allHaveIPv6(v *store.View) error {
	for n := range v.Nodes.All() {
		name := control.NodeName(v, n.ID)
		switch {
		case slices.Contains(n.Features, api.FeatureIPv6) || n.Networkless != "":
		case len(n.Features) == 0 && n.Status.State == swarm.NodeStateUnknown:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("IPv6: node %s has just joined and not reported yet whether it has it: try again once it is ready", name))
		case !slices.Contains(n.Features, api.FeatureLabels):
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("IPv6: node %s runs an older version of shoal, whose networks have none: upgrade it first", name))
		default:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("IPv6: node %s has none for containers: shoal doctor says why there; or leave out --ipv6 and the subnet", name))
		}
	}
	return nil
}
