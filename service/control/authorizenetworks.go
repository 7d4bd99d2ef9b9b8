package control

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// authorizeNetwork returns an error if a network affects more than the cluster's internal networking, unless
// the caller has the privilege for that. Examples are node-local networks, the ingress network, and subnets
// outside the cluster's address pools.
func (c *Control) authorizeNetwork(v *store.View, n *api.Network) error {
	what := "which is a node-local or ingress network"
	if !n.NodeLocal() && !n.Spec.Ingress {
		public := publicSubnet(v, n)
		if public == "" {
			return c.authorizeSubnets(v, n)
		}
		what = "because subnet " + public + " contains public IP addresses that the nodes could then no longer reach"
	}
	p := api.Privilege{Name: api.PrivilegeHostNetwork}
	if c.rights.For(access.Networks, n.Spec.Labels[api.StackLabel]).Allows(p) {
		return nil
	}
	return c.MayNot("create network %s, %s: an administrator can allow it with --allow %s", n.Spec.Name, what, p)
}

// publicSubnet returns a subnet of a network that is neither in a private IP range nor in an address pool of
// the cluster. It returns "" if the network has no such subnet.
func publicSubnet(v *store.View, n *api.Network) string {
	ranges := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16")}
	if cl := v.Cluster(); cl != nil {
		ranges = append(ranges, cl.Pools()...)
	}
	for _, s := range n.Subnets {
		if !insideAny(ranges, s.Prefix) {
			return s.Prefix.String()
		}
	}
	return ""
}

// authorizeSubnets returns an error if a network has subnets outside the cluster's address pools and the
// caller lacks the privilege for that. With such a subnet, the nodes would route traffic into the network
// that is meant for other hosts in the company.
func (c *Control) authorizeSubnets(v *store.View, n *api.Network) error {
	cl := v.Cluster()
	if cl == nil || c.rights.Everywhere(access.Create, access.Networks) {
		return nil
	}
	here := c.rights.For(access.Networks, n.Spec.Labels[api.StackLabel])
	for _, s := range n.Subnets {
		p := access.UseSubnet(s.Prefix)
		if insideAny(cl.Pools(), s.Prefix) || here.Allows(p) || here.Allows(api.Privilege{Name: api.PrivilegeHostNetwork}) {
			continue
		}
		return c.MayNot("create network %s with %s, which is outside the swarm's address pools (%s): "+
			"omit the subnet, or ask an administrator to allow it with --allow %s",
			n.Spec.Name, p.Field, strings.Join(cl.DefaultAddrPool, ", "), p)
	}
	return nil
}

func insideAny(ranges []netip.Prefix, p netip.Prefix) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Bits() <= p.Bits() && r.Contains(p.Addr()) })
}
