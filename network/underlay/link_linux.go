package underlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/shoal-cluster/shoal/network/netkit"
)

const tableName = "shoal_underlay"

// ruleset returns the firewall rules that protect the addresses of the WireGuard network. They drop packets
// that have a node's source address but did not arrive through the WireGuard device, because the overlay
// tunnel trusts these addresses. The overlay validates source addresses on its own interfaces. The rules also
// drop packets to a node that would leave unencrypted, for example through the default route while the device
// is down.
func ruleset(pool netip.Prefix) *netkit.Ruleset {
	return &netkit.Ruleset{Table: tableName, Chains: []netkit.Chain{{
		Name: "arrive", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: *nftables.ChainPriorityRaw - 1,
		Rules: []netkit.Rule{{
			Why:   "nodes' addresses come through WireGuard alone",
			Exprs: netkit.Join(netkit.SourceWithin(pool), netkit.NotFromOwn(), netkit.Drop()),
		}},
	}, {
		Name: "leave", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPostrouting, Priority: *nftables.ChainPriorityFilter,
		Rules: []netkit.Rule{{
			Why:   "nodes' addresses are reached through WireGuard alone",
			Exprs: netkit.Join(netkit.DestWithin(pool), netkit.NotToOwn(), netkit.Drop()),
		}},
	}}}
}

// bringUp brings the WireGuard interface up and makes addr its only IPv4 address.
func bringUp(addr netip.Prefix) error {
	link, err := netlink.LinkByName(netkit.Underlay)
	if err != nil {
		return err
	}
	have, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_V4) })
	if err != nil {
		return err
	}
	missing := true
	for _, h := range have {
		if h.IPNet.String() == addr.String() {
			missing = false
		} else if err := netlink.AddrDel(link, &h); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return err
		}
	}
	if missing {
		own := &net.IPNet{IP: addr.Addr().AsSlice(), Mask: net.CIDRMask(addr.Bits(), 32)}
		if err := errors.Join(netkit.TuneIPv6(netkit.Underlay, false), netlink.AddrReplace(link, &netlink.Addr{IPNet: own})); err != nil {
			return err
		}
	}
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	return netlink.LinkSetUp(link)
}

// localAddrs returns the addresses at which other machines may be able to reach a port of this host, IPv4
// first. It omits temporary addresses and the addresses of container and tunnel interfaces.
func localAddrs(port uint16) ([]netip.AddrPort, error) {
	links, err := netkit.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	outer := map[int]bool{}
	for _, l := range links {
		a := l.Attrs()
		outer[a.Index] = a.Flags&net.FlagRunning != 0 && a.Flags&net.FlagLoopback == 0 &&
			!slices.ContainsFunc([]string{"docker", "br-", "veth", "shoal", netkit.IfacePrefix}, func(p string) bool { return strings.HasPrefix(a.Name, p) })
	}
	var out []netip.AddrPort
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		if outer[a.LinkIndex] && ip.IsGlobalUnicast() && !netkit.Temporary(a) && a.Flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE) == 0 {
			out = append(out, netip.AddrPortFrom(ip.Unmap(), port))
		}
	}
	slices.SortFunc(out, netip.AddrPort.Compare)
	return slices.Compact(out), nil
}

// quietTun hides the interface's up and down events from WireGuard. WireGuard would otherwise open its socket
// in response to an event, where a failure could not be reported.
type quietTun struct{ tun.Device }

func (q quietTun) Events() <-chan tun.Event {
	none := make(chan tun.Event)
	go func() {
		defer close(none)
		for range q.Device.Events() { // Discard events until the device is closed.
		}
	}()
	return none
}
