package floating

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// interfaceForRouted returns the interface for a floating IP that a provider routes to this host. This is the
// interface that already has the IP or, failing that, the interface through which the host would reach the
// IP. An IP in a private network therefore goes on that network's interface, and a public IP goes on the
// interface with the default route.
func interfaceForRouted(here []hostAddr, a netip.Addr) (iface, error) {
	for _, h := range here {
		if h.addr.Addr() == a {
			return h.on, nil
		}
	}
	family := unix.AF_INET6
	if a.Is4() {
		family = unix.AF_INET
	}
	// A kernel route lookup would give the wrong result, because a cloud provider's agent may have added a
	// local route for the address.
	routes, err := netkit.Dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, family) })
	if err != nil {
		return iface{}, fmt.Errorf("list routes: %w", err)
	}
	on, found := bestRoute(here, routes, a)
	if !found {
		return on, fmt.Errorf("no interface that is up has a route to %s, or a default route for its IP version", a)
	}
	return on, nil
}

// bestRoute returns the interface with the most specific route to an IP address, considering only interfaces
// that can hold floating IPs.
func bestRoute(here []hostAddr, routes []netlink.Route, a netip.Addr) (on iface, found bool) {
	longest, metric := -1, 0
	for _, r := range routes {
		bits := 0
		if r.Dst != nil {
			if !r.Dst.Contains(a.AsSlice()) {
				continue
			}
			bits, _ = r.Dst.Mask.Size()
		}
		index := r.LinkIndex
		if len(r.MultiPath) > 0 {
			index = r.MultiPath[0].LinkIndex
		}
		i := slices.IndexFunc(here, func(h hostAddr) bool { return h.on.index == index })
		if better := bits > longest || bits == longest && r.Priority < metric; i >= 0 && better {
			on, longest, metric = here[i].on, bits, r.Priority
		}
	}
	return on, longest >= 0
}
