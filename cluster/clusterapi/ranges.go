package clusterapi

import (
	"net/netip"
	"slices"
	"strings"

	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/network/ipam"
	"shoal/network/networkapi"
)

// defaultPools are the pools for clusters whose user chose none: the first one in which
// the first node leaves a subnet free is used.
var defaultPools = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"}

// initialSubnet chooses the address pools of a new cluster, and a subnet for its
// ingress network that the first node does not use.
func initialSubnet(f BootstrapConfig) (pools []netip.Prefix, subnet netip.Prefix, err error) {
	named := slices.DeleteFunc(slices.Clone(f.Request.DefaultAddrPool), isIPv6)
	first, size, err := addressPools(named, f.Request.SubnetSize)
	if err != nil {
		return nil, netip.Prefix{}, err
	}
	candidates := [][]netip.Prefix{first}
	if len(named) == 0 {
		for _, cidr := range defaultPools[1:] {
			candidates = append(candidates, []netip.Prefix{netip.MustParsePrefix(cidr)})
		}
	}
	for _, pools := range candidates {
		if s, err := ipam.AllocateSubnet(pools, int(size), f.inUse(f.Ranges), netip.Prefix{}); err == nil {
			return pools, s, nil
		}
	}
	// No pool has a subnet outside all ranges. Ignore pools that the engine may use later,
	// and routes that contain the whole address pool, such as one to a company's network.
	avoidable := api.Avoidable(f.Ranges, first)
	claimed := slices.DeleteFunc(slices.Clone(f.Ranges), func(r api.Range) bool {
		return r.Use == api.RangePool || r.Use == api.RangeRoute && !slices.Contains(avoidable, r)
	})
	subnet, err = ipam.AllocateSubnet(first, int(size), f.inUse(claimed), netip.Prefix{})
	if err != nil {
		var by []string
		for _, r := range claimed {
			by = append(by, r.String())
		}
		return nil, netip.Prefix{}, control.Invalid("address pool %s has no subnet of size %d that this host does not use itself: it has %s; name another pool with --default-addr-pool",
			strings.Join(poolNames(first), ", "), size, strings.Join(by, ", "))
	}
	return first, subnet, nil
}

func isIPv6(cidr string) bool { return strings.Contains(cidr, ":") }

// ipv6Pool returns what the IPv6 addresses of networks begin with: as the request says, or else a random
// unique local prefix. It is zero if containers of the first node cannot have any.
func (f BootstrapConfig) ipv6Pool() (pool netip.Prefix, err error) {
	for _, cidr := range f.Request.DefaultAddrPool {
		if !isIPv6(cidr) {
			continue
		}
		p, err := netip.ParsePrefix(cidr)
		switch {
		case err != nil:
			return pool, control.Invalid("invalid CIDR address: %s", cidr)
		case pool.IsValid():
			return pool, control.Invalid("address pools %s and %s: a cluster has one for IPv6", pool, cidr)
		case !f.IPv6:
			return pool, control.Invalid("address pool %s: the kernel of this host has no IPv6 for containers; the daemon's log says why", cidr)
		}
		if err := networkapi.CheckIPv6(p); err != nil {
			return pool, err
		}
		pool = api.IPv6PoolIn(p, f.ClusterID)
	}
	if !pool.IsValid() && f.IPv6 {
		pool = api.IPv6PoolIn(api.UniqueLocal, f.ClusterID)
	}
	return pool, nil
}

// inUse returns the ranges together with the node's addresses as other nodes see them,
// which may be those of a router.
func (f BootstrapConfig) inUse(ranges []api.Range) (all []netip.Prefix) {
	for _, r := range ranges {
		all = append(all, r.Prefix)
	}
	for _, s := range []string{hostOf(f.Addr), f.DataPath} {
		if a, err := netip.ParseAddr(s); err == nil {
			all = append(all, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	for _, e := range f.Endpoints {
		all = append(all, netip.PrefixFrom(e.Addr(), e.Addr().BitLen()))
	}
	return all
}
