package plugin

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// A container on several networks may send from any of its addresses through any of its interfaces. For IPv4,
// the multipath routes allow that (see multipath_linux.go). The kernel's IPv6 reverse path check considers
// only one of a route's interfaces, so an nftables set lists the allowed IPv6 source addresses instead.

const (
	setSenders = "senders" // setSenders names the nftables set of allowed pairs of interface and IPv6 source address.
	// setHops names the nftables set of IPv6 addresses that containers may resolve with neighbor discovery.
	// For each interface, the set has the container's next hop and that next hop's solicited-node multicast
	// group.
	setHops = "hops"
)

var typePlace = nftables.MustConcatSetType(nftables.TypeIFIndex, nftables.TypeIP6Addr)

// place is an IP address on an interface, which is identified by its index.
type place struct {
	iface int
	addr  netip.Addr
}

// permitted lists the IPv6 addresses that containers may use: the source addresses that they may send from,
// and the next hops that they may resolve with neighbor discovery.
type permitted struct{ senders, hops []place }

// permittedOf returns the IPv6 addresses that the recorded containers may use. interfaces maps the names of
// the host's interfaces to their indexes.
func permittedOf(endpoints map[string]Endpoint, interfaces map[string]int) (out permitted) {
	bySandbox := map[string][]string{}
	for id, e := range endpoints {
		if e.Sandbox != "" && interfaces[netkit.HostIface(id)] != 0 {
			bySandbox[e.Sandbox] = append(bySandbox[e.Sandbox], id)
		}
	}
	for _, ids := range bySandbox {
		for _, id := range ids {
			e := endpoints[id]
			if !e.IPv6.IsValid() {
				continue
			}
			out.hops = append(out.hops, place{interfaces[netkit.HostIface(id)], e.nextHop6()})
			for _, by := range ids {
				out.senders = append(out.senders, place{interfaces[netkit.HostIface(by)], e.IPv6})
			}
		}
	}
	return out
}

// addUnknown adds the IPv6 addresses that containers without a record may use. It recovers the source
// addresses from the routes to their interfaces, and the next hops from the host's NDP proxy entries.
func (p *permitted) addUnknown(endpoints map[string]Endpoint, interfaces map[string]int) error {
	unknown := maps.Clone(interfaces)
	for id := range endpoints {
		delete(unknown, netkit.HostIface(id))
	}
	maps.DeleteFunc(unknown, func(name string, _ int) bool { return !strings.HasPrefix(name, netkit.IfacePrefix) })
	for name, index := range unknown {
		routes, err := netkit.Dump(func() ([]netlink.Route, error) {
			return netlink.RouteListFiltered(
				netlink.FAMILY_V6,
				&netlink.Route{LinkIndex: index, Protocol: netkit.RouteProtocol},
				netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL,
			)
		})
		if err != nil {
			return fmt.Errorf("list routes on interface %s: %w", name, err)
		}
		for _, r := range routes {
			if a, ok := netip.AddrFromSlice(r.Dst.IP); ok && r.Table == unix.RT_TABLE_MAIN {
				p.senders = append(p.senders, place{index, a})
			}
		}
		hops, err := netkit.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighProxyList(index, unix.AF_INET6) })
		if err != nil {
			return fmt.Errorf("list next hops on %s: %w", name, err)
		}
		for _, h := range hops {
			if a, ok := netip.AddrFromSlice(h.IP); ok {
				p.hops = append(p.hops, place{index, a})
			}
		}
	}
	return nil
}

// elements converts pairs of interface and address to nftables set elements.
func elements(all []place) netkit.Elements {
	out := netkit.Elements{}
	for _, at := range all {
		out.Add(netkit.Element{Key: netkit.IndexKey(uint32(at.iface)) + netkit.AddrKey(at.addr)})
	}
	return out
}

// solicited returns the solicited-node multicast group of an IPv6 address, which neighbor solicitations for
// that address are sent to.
func solicited(a netip.Addr) netip.Addr {
	group, b := netip.MustParseAddr("ff02::1:ff00:0").As16(), a.As16()
	copy(group[13:], b[13:])
	return netip.AddrFrom16(group)
}

func sendersRuleset(all permitted) *netkit.Ruleset {
	hops := slices.Clone(all.hops)
	for _, h := range all.hops {
		hops = append(hops, place{h.iface, solicited(h.addr)})
	}
	raw := *nftables.ChainPriorityRaw
	return &netkit.Ruleset{
		Table: netkit.SendersTable,
		Sets: []netkit.Set{
			{Name: setSenders, Key: typePlace, Elements: elements(all.senders)},
			{Name: setHops, Key: typePlace, Elements: elements(hops)},
		},
		Chains: []netkit.Chain{
			{
				Name: "from_container",
				Rules: []netkit.Rule{
					{Why: "one of the container's own addresses", Exprs: netkit.Join([]expr.Any{
						&expr.Meta{Key: expr.MetaKeyIIF, Register: netkit.Reg0},
						netkit.IPv6.Source(netkit.Reg0 + 1),
						&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setSenders},
					}, netkit.Return())},
					{Why: "the container looks for its gateway", Exprs: netkit.Join(netkit.IsProto(unix.IPPROTO_ICMPV6), neighborDiscovery(), []expr.Any{
						&expr.Meta{Key: expr.MetaKeyIIF, Register: netkit.Reg0},
						netkit.IPv6.Dest(netkit.Reg0 + 1),
						&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setHops},
					}, netkit.Return())},
					{Why: "false senders, and link-local ones", Exprs: netkit.Drop()},
				},
			},
			{
				Name: "arrive", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: raw,
				Rules: []netkit.Rule{{Why: "from containers", Exprs: netkit.Join(netkit.FromContainer(), netkit.Goto("from_container"))}},
			},
		},
	}
}

// neighborDiscovery matches IPv6 neighbor solicitations and advertisements. A container may send these from
// its link-local address.
func neighborDiscovery() []expr.Any {
	const solicitation, advertisement = 135, 136
	return []expr.Any{
		&expr.Payload{DestRegister: netkit.Reg0, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 1},
		&expr.Range{Op: expr.CmpOpEq, Register: netkit.Reg0, FromData: []byte{solicitation}, ToData: []byte{advertisement}},
	}
}

// permitSendersOf updates the nftables table after a container has joined or left with the endpoint e. It does
// nothing for a container without IPv6, because an update lists all interfaces of the host.
func (p *Plugin) permitSendersOf(e Endpoint) error {
	if e.Sandbox == "" {
		return nil
	}
	hasIPv6 := e.IPv6.IsValid()
	for _, other := range p.records.endpoints() {
		hasIPv6 = hasIPv6 || other.Sandbox == e.Sandbox && other.IPv6.IsValid()
	}
	if !hasIPv6 {
		return nil
	}
	return p.permitSenders()
}

// permitSenders updates the nftables table so that the kernel accepts the IPv6 source addresses of all local
// containers.
func (p *Plugin) permitSenders() error {
	endpoints := p.records.endpoints()
	if p.noSenders && !slices.ContainsFunc(slices.Collect(maps.Values(endpoints)), func(e Endpoint) bool { return e.IPv6.IsValid() }) {
		return nil
	}
	links, err := netkit.Dump(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	interfaces := map[string]int{}
	for _, l := range links {
		interfaces[l.Attrs().Name] = l.Attrs().Index
	}
	all := permittedOf(endpoints, interfaces)
	if err := all.addUnknown(endpoints, interfaces); err != nil {
		return err
	}
	p.noSenders = len(all.senders) == 0
	if !p.noSenders {
		err = p.senders.Set(sendersRuleset(all))
	} else if there, e := p.senders.Exists(); there || e != nil {
		err = errors.Join(e, p.senders.Clear())
	}
	if err != nil {
		p.noSenders = false
		return fmt.Errorf("permit containers' IPv6 addresses: %w", err)
	}
	return nil
}

// repairSenders restores the table of allowed IPv6 source addresses after another program has changed it.
func (p *Plugin) repairSenders() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	if !p.noSenders {
		_, err = p.senders.Verify()
	}
	if err = errors.Join(err, p.permitSenders()); err != nil {
		p.log.Warn("cannot restore the firewall rules for containers' IPv6 addresses; IPv6 may not work", zap.Error(err))
	}
}
