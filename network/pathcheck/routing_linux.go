package pathcheck

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// Detour is another program's routing rule that diverts packets before they reach shoal's routes.
type Detour struct {
	Priority int // the priority of the routing rule
	Table    int
	Iface    string // the interface that the diverted packets go out through; "" if unknown
}

// anyClient represents a client on the internet in route lookups. The address is reserved for documentation,
// and no packet is sent to it.
var anyClient = netip.MustParseAddr("203.0.113.1")

// DetourTo returns the routing rule that diverts packets away from the endpoint, or nil if there is no such rule.
func (e *Endpoint) DetourTo() *Detour {
	return detour(e.Addr, &netlink.RouteGetOptions{}, unix.RT_TABLE_MAIN)
}

// DetourOfReplies returns the routing rule that prevents the endpoint's replies from returning through the
// node that the client entered by, or nil if there is no such rule. mark is that node's firewall mark.
func (e *Endpoint) DetourOfReplies(mark uint32) *Detour {
	return detour(anyClient, &netlink.RouteGetOptions{Iif: e.iface, SrcAddr: e.Addr.AsSlice(), Mark: mark}, int(mark))
}

// detour looks up the route to an address. If the route comes from another program's routing table instead of
// the table want, it returns the rule that selects that table.
func detour(to netip.Addr, options *netlink.RouteGetOptions, want int) *Detour {
	routes, err := netlink.RouteGetWithOptions(to.AsSlice(), options)
	if err != nil || len(routes) == 0 {
		return nil
	}
	route := routes[0]
	if route.Table == want || route.Table == unix.RT_TABLE_MAIN || route.Table == unix.RT_TABLE_LOCAL {
		return nil
	}
	rules, err := netkit.Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(netlink.FAMILY_V4) })
	if err != nil {
		return nil
	}
	for _, rule := range rules {
		if rule.Table != route.Table {
			continue
		}
		d := &Detour{Priority: rule.Priority, Table: rule.Table}
		if link, err := netlink.LinkByIndex(route.LinkIndex); err == nil {
			d.Iface = link.Attrs().Name
		}
		return d
	}
	return nil
}
