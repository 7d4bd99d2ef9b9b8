package clusterapi

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/ipam"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// defaultPools are the candidate address pools for a cluster whose user did not choose a pool. The cluster
// uses the first pool that has a subnet that is not in use on the first node.
var defaultPools = []string{api.DefaultPool.String(), "172.16.0.0/12", "192.168.0.0/16"}

// initialSubnet chooses the address pools of a new cluster, and a subnet for its
// ingress network that the first node does not use.
func initialSubnet(f BootstrapConfig) (pools []netip.Prefix, subnet netip.Prefix, err error) {
	named := f.chosenPools()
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
		if s, err := f.freeSubnet(pools, int(size), f.Ranges); err == nil {
			return pools, s, nil
		}
	}
	// Every subnet of every pool overlaps an IP range of this host. Try again, but ignore the address pools
	// that the container engine might use later, and ignore routes that cover the whole address pool, such as
	// a route to a company network.
	avoidable := api.Avoidable(f.Ranges, first)
	claimed := slices.DeleteFunc(slices.Clone(f.Ranges), func(r api.Range) bool {
		return r.Use == api.RangePool || r.Use == api.RangeRoute && !slices.Contains(avoidable, r)
	})
	subnet, err = f.freeSubnet(first, int(size), claimed)
	if err != nil {
		var by []string
		for _, r := range claimed {
			by = append(by, r.String())
		}
		return nil, netip.Prefix{}, control.Invalid("address pool %s has no free subnet of size %d, because this host already "+
			"uses %s; choose another pool with --default-addr-pool",
			strings.Join(poolNames(first), ", "), size, strings.Join(by, ", "))
	}
	return first, subnet, nil
}

func isIPv6(cidr string) bool { return strings.Contains(cidr, ":") }

// ipv6Pool returns the IPv6 prefix from which networks get their subnets. The prefix comes from the request,
// or is a random unique local prefix if the request has none. It is zero if containers on the first node
// cannot use IPv6.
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
			return pool, control.Invalid("address pools %s and %s are both IPv6: a cluster can have only one IPv6 address pool", pool, cidr)
		case !f.IPv6:
			return pool, control.Invalid("cannot use address pool %s: the kernel of this host does not support IPv6 for "+
				"containers; see the daemon's log for the reason", cidr)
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

// chosenPools returns the IPv4 address pools that the user chose.
func (f BootstrapConfig) chosenPools() []string {
	return slices.DeleteFunc(slices.Clone(f.Request.DefaultAddrPool), isIPv6)
}

// freeSubnet returns a subnet of the pools that avoids the given IP ranges and the node's IP addresses.
func (f BootstrapConfig) freeSubnet(pools []netip.Prefix, size int, ranges []api.Range) (netip.Prefix, error) {
	var used []netip.Prefix
	for _, r := range ranges {
		used = append(used, r.Prefix)
	}
	hosts := f.addrs()
	for _, a := range hosts {
		used = append(used, netip.PrefixFrom(a, a.BitLen()))
	}
	if len(f.chosenPools()) == 0 && pools[0] == api.DefaultPool {
		return ipam.DefaultSubnet(size, 0, used, hosts, netip.Prefix{})
	}
	return ipam.AllocateSubnet(pools, size, used, netip.Prefix{})
}

// addrs returns the node's IP addresses as other nodes see them, which may belong to a NAT router.
func (f BootstrapConfig) addrs() (all []netip.Addr) {
	for _, s := range []string{hostOf(f.Addr), f.DataPath} {
		if a, err := netip.ParseAddr(s); err == nil {
			all = append(all, a)
		}
	}
	for _, e := range f.Endpoints {
		all = append(all, e.Addr())
	}
	return all
}
