package networkapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// CheckIPv6 returns an error if a prefix cannot be used as the IPv6 subnet of a network.
func CheckIPv6(p netip.Prefix) error {
	if p.Bits() > api.IPv6Bits {
		return control.Invalid("subnet %s is too small: the prefix length must be at most /%d, because the last 32 bits of a "+
			"container's IPv6 address are its IPv4 address", p, api.IPv6Bits)
	}
	for _, r := range api.ReservedIPv6 {
		if r.Prefix.Overlaps(p) {
			return control.Invalid("subnet %s: %s %s: choose unique local addresses, such as fd00:1::/64", p, r.Prefix, r.Why)
		}
	}
	return nil
}

// WantedIPv6 returns the IPv6 subnet in a network create request, or the zero prefix if there is none. The
// subnet's gateway and auxiliary addresses need no reservation, because containers only get IPv6 addresses
// that end in one of the network's IPv4 addresses.
func WantedIPv6(in *network.IPAM) (out netip.Prefix, err error) {
	if in == nil {
		return out, nil
	}
	for _, c := range in.Config {
		p, err := netip.ParsePrefix(c.Subnet)
		switch {
		case err != nil || p.Addr().Is4(): // WantedSubnets validates IPv4 subnets and malformed subnets.
			continue
		case out.IsValid():
			return out, control.Invalid("subnets %s and %s: a network can have only one IPv6 subnet", out, p)
		}
		if err := CheckIPv6(p); err != nil {
			return out, err
		}
		used := netip.PrefixFrom(p.Masked().Addr(), api.IPv6Bits)
		if r, _ := netip.ParsePrefix(c.IPRange); c.IPRange != "" && (r.Bits() > used.Bits() || !r.Contains(used.Addr())) {
			return out, control.Invalid("IP range %s does not contain %s: the last 32 bits of a container's IPv6 address are its "+
				"IPv4 address, so specify an IPv4 range instead", c.IPRange, used)
		}
		out = p
	}
	return out, nil
}

// ipv6Configs returns a network's IPv6 subnets as API clients see them: each with a gateway, and with the
// range and gateway that the user specified.
func ipv6Configs(n *api.Network) (out []swarm.IPAMConfig) {
	if !n.IPv6.IsValid() {
		return nil
	}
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

// chooseIPv6 returns the IPv6 prefix for a new network, or the zero prefix if the network gets no IPv6. A
// request that does not mention IPv6 gets the cluster's default. The ingress network is an exception and uses
// the cluster's IPv6 pool whenever there is one: published ports need IPv6 on it to show tasks the addresses
// of IPv6 clients, and no DNS name resolves to its addresses.
func chooseIPv6(tx *store.Tx, req network.CreateRequest) (none netip.Prefix, err error) {
	subnet, err := WantedIPv6(req.IPAM)
	if err != nil {
		return none, err
	}
	c := tx.Cluster()
	switch off := req.EnableIPv6 != nil && !*req.EnableIPv6; {
	case c == nil:
		return none, errdefs.ErrUnavailable.WithMessage("the cluster state is not initialized yet")
	case off && subnet.IsValid():
		return none, control.Invalid("subnet %s is an IPv6 subnet, but IPv6 is turned off for the network: remove the subnet, or use --ipv6", subnet)
	case off:
		return none, nil
	case req.EnableIPv6 == nil && !subnet.IsValid() && req.Ingress:
		return knownPool(c), nil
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
		return none, control.Invalid("subnet %s contains the IP address of node %s (%s), which the other nodes could then no "+
			"longer reach: choose a subnet that no host uses", subnet, host, addr)
	}
	taken := []orchestrator.TakenSubnet{{Prefix: knownPool(c), Owner: "the cluster's other networks"}}
	for n := range tx.Networks.All() {
		taken = append(taken, orchestrator.TakenSubnet{Prefix: n.RoutedIPv6(), Owner: "network " + n.Spec.Name})
	}
	for _, o := range taken {
		if o.Prefix.IsValid() && o.Prefix.Overlaps(subnet) {
			return none, overlapping(subnet, o)
		}
	}
	return subnet, nil
}

// poolForIPv6 returns the IPv6 prefix for a network that requests IPv6. If the cluster has no IPv6 pool yet,
// it creates one without changing the cluster's default for new networks.
func poolForIPv6(tx *store.Tx, c *api.Cluster) (netip.Prefix, error) {
	if err := allHaveIPv6(&tx.View); err != nil || knownPool(c).IsValid() {
		return knownPool(c), err
	}
	c = c.CloneForSystemUpdate()
	c.OptionalIPv6Pool = earlierPool(tx, c)
	return c.OptionalIPv6Pool, tx.Put(c)
}

// allHaveIPv6 checks that containers on all nodes can have IPv6 addresses. The error names a node where they cannot.
func allHaveIPv6(v *store.View) error {
	for n := range v.Nodes.All() {
		name := control.NodeName(v, n.ID)
		switch {
		case slices.Contains(n.Features, api.FeatureIPv6) || n.NeverHasNetworks():
		case len(n.Features) == 0 && n.Status.State == swarm.NodeStateUnknown:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("IPv6: node %s has just joined and has not reported yet "+
				"whether it supports IPv6: try again once it is ready", name))
		default:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("IPv6: node %s cannot give containers IPv6 addresses: "+
				"run shoal doctor on that node to see why, or omit --ipv6 and the IPv6 subnet", name))
		}
	}
	return nil
}
