package orchestrator

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A service may ask for its virtual IP on a network (api.FixedAddressOption). While something else has that address, the
// service works with another one, and is planned again whenever addresses are freed. Nothing is taken from a service that
// did not ask, because its clients may have resolved its name only once.

// chooseVIP returns a service's virtual IP on a network. have is the one that it has, or zero. isNew is true if the result
// was allocated by this call.
func (l *leases) chooseVIP(s *api.Service, n wantedNetwork, have netip.Prefix) (vip netip.Prefix, isNew bool, err error) {
	isCanary := s.Spec.Labels[api.CanaryOfLabel] != "" // A canary has a copy of the networks of its service.
	if n.fixed.IsValid() && n.fixed != have.Addr() && !isCanary {
		if claimed, ok := l.claim(n.id, n.fixed); ok {
			return claimed, true, nil
		}
		l.awaited[s.ID] = append(l.awaited[s.ID], lease{NetworkID: n.id, Addr: netip.PrefixFrom(n.fixed, n.fixed.BitLen())})
		if l.isAwaited(lease{NetworkID: n.id, Addr: have}) {
			have = netip.Prefix{} // Two services that exchange their addresses would otherwise wait for each other.
		}
	}
	if have.IsValid() {
		return have, false, nil
	}
	vip, err = l.next(n.id)
	return vip, err == nil, err
}

// claim allocates a certain address, if it is free. It may lie outside the range from which addresses are allocated
// automatically, because that is the usual way to keep fixed addresses free.
func (l *leases) claim(networkID string, addr netip.Addr) (netip.Prefix, bool) {
	pool, ok := l.pools[networkID]
	if !ok {
		return netip.Prefix{}, false
	}
	if pool.Contains(addr) {
		claimed, err := pool.Claim(addr)
		return claimed, err == nil
	}
	claimed, ok := pool.Usable(addr)
	if !ok {
		return netip.Prefix{}, false
	}
	for _, held := range l.owners {
		if contains(held, lease{NetworkID: networkID, Addr: claimed}) {
			return netip.Prefix{}, false
		}
	}
	return claimed, true
}

// isAwaited reports whether a service waits for an address.
func (l *leases) isAwaited(a lease) bool {
	for _, wanted := range l.awaited {
		if contains(wanted, a) {
			return true
		}
	}
	return false
}

// fixedRanges returns the addresses that a network keeps free for the services that will ask for them.
func fixedRanges(n *api.Network) (ranges []netip.Prefix) {
	for _, addr := range n.FixedAddresses() {
		ranges = append(ranges, netip.PrefixFrom(addr, addr.BitLen()))
	}
	return ranges
}
