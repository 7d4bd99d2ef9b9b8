package inuse

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxRanges is the maximum number of IP ranges that a node reports to the managers. A limit is needed because
// an internet router has a million routes.
const maxRanges = 256

// minRouteBits is the minimum prefix length of an IPv4 route that counts as a used range. Shorter prefixes
// are parts of a default route, as set by VPNs (0.0.0.0/1 and 128.0.0.0/1).
const minRouteBits = 8

// minRouteBits6 is the minimum prefix length of an IPv6 route that counts as a used range. It excludes routes
// such as 2000::/3 and fc00::/7.
const minRouteBits6 = 16

// reservedRanges lists the reserved IP ranges that subnets are never allocated from.
var reservedRanges = func() []netip.Prefix {
	all := []netip.Prefix{
		netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"),
		netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("224.0.0.0/3"),
	}
	for _, r := range api.ReservedIPv6 {
		all = append(all, r.Prefix)
	}
	return all
}()

// strength ranks the uses of an IP range. If a range has several uses, the use with the lowest value is reported.
var strength = map[api.RangeUse]int{api.RangeContainers: 0, api.RangeLink: 1, api.RangeRoute: 2, api.RangePool: 3}

// merge sorts the IP ranges, removes duplicates, and reduces them to at most limit ranges.
func merge(found []api.Range, limit int) []api.Range {
	var all []api.Range
	for _, r := range found {
		r.Prefix = r.Prefix.Masked()
		within := func(p netip.Prefix) bool { return p.Bits() <= r.Prefix.Bits() && p.Contains(r.Prefix.Addr()) }
		least := minRouteBits
		if r.Prefix.Addr().Is6() {
			least = minRouteBits6
		}
		if !slices.ContainsFunc(reservedRanges, within) && (r.Use != api.RangeRoute || r.Prefix.Bits() >= least) {
			all = append(all, r)
		}
	}
	all = unique(all)
	// If there are too many ranges, aggregate them into larger ranges, starting with routes.
	for _, use := range []api.RangeUse{api.RangeRoute, api.RangeLink, api.RangeContainers} {
		for _, bits := range []int{24, 20, 16, 12} {
			if len(all) <= limit {
				return all
			}
			for i, r := range all {
				bits := bits
				if r.Prefix.Addr().Is6() {
					bits *= 2 // For IPv6, use prefix lengths from /48 down to /24.
				}
				if r.Use == use && r.Prefix.Bits() > bits {
					all[i].Prefix = netip.PrefixFrom(r.Prefix.Addr(), bits).Masked()
				}
			}
			all = unique(all)
		}
	}
	return all[:min(len(all), limit)]
}

func unique(all []api.Range) []api.Range {
	slices.SortFunc(all, func(a, b api.Range) int {
		return cmp.Or(a.Prefix.Addr().Compare(b.Prefix.Addr()), cmp.Compare(a.Prefix.Bits(), b.Prefix.Bits()),
			cmp.Compare(strength[a.Use], strength[b.Use]), cmp.Compare(a.Owner, b.Owner))
	})
	return slices.CompactFunc(all, func(a, b api.Range) bool { return a.Prefix == b.Prefix })
}
