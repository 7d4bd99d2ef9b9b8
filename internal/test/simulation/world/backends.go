package world

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/lb"
)

// BackendsOf returns the IP addresses to which a table sends connections.
func BackendsOf(table lb.Table) (all []netip.Addr) {
	for _, p := range table.Ports {
		all = append(all, p.Backends...)
	}
	for _, vip := range table.VIPs {
		all = append(all, vip.Backends...)
	}
	for _, s := range table.HTTP {
		all = append(all, AddressesOf(s)...)
	}
	return all
}

// AddressesOf returns the IP addresses of the tasks behind the routes of a service.
func AddressesOf(s lb.HTTPService) (all []netip.Addr) {
	for _, b := range slices.Concat(s.Backends, s.New) {
		all = append(all, b.Addr)
	}
	return all
}
