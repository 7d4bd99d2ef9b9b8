package ipam

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A subnet hides the machines that have the same addresses, and a host does not know which ones are behind its default
// gateway. So subnets of the default pool come from the parts in which other machines are least likely.

// rarelyUsed is the part of the default pool that is used first. These defaults are outside of it:
//
//	10.0 to 10.10      most VPCs, Docker Swarm, MicroK8s, nerdctl, OpenVPN
//	10.32 to 10.53     Weave Net, K3s, RKE2, Harvester
//	10.64 and above    Mullvad, CRI-O, Podman, kubeadm, DigitalOcean, Google Cloud, OpenShift, AKS, Flannel
var rarelyUsed = netip.MustParsePrefix("10.56.0.0/13")

// neighborhoodBits is the prefix length of a typical VPC.
const neighborhoodBits = 16

// Neighborhood returns the range around a host's IPv4 address in which other hosts are likely to be.
func Neighborhood(host netip.Addr) netip.Prefix {
	return netip.PrefixFrom(host, neighborhoodBits).Masked()
}

// DefaultSubnet is AnotherSubnet for api.DefaultPool, if the user has not chosen a pool. It prefers a rarely used part
// of the pool, and uses the neighborhoods of the given hosts only if nothing else is free.
func DefaultSubnet(length int, have uint64, used []netip.Prefix, hosts []netip.Addr, last netip.Prefix) (netip.Prefix, error) {
	pools := []netip.Prefix{api.DefaultPool}
	avoided := slices.Clone(used)
	for _, host := range hosts {
		avoided = append(avoided, Neighborhood(host))
	}
	after := last
	if last.Addr().Less(rarelyUsed.Addr()) {
		after = rarelyUsed // The beginning of the pool is the most crowded part.
	}
	anywhere, err := AnotherSubnet(pools, length, have, avoided, after)
	if err != nil {
		return AnotherSubnet(pools, length, have, used, after)
	}
	if preferred, ok := find([]netip.Prefix{rarelyUsed}, anywhere.Bits(), spans(avoided), last); ok {
		return preferred, nil
	}
	return anywhere, nil
}
