package membership

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/network/netkit"
)

// Addrs returns the addresses that the node has chosen.
func (id Identity) Addrs() api.NodeAddrs {
	return api.ParseNodeAddrs(id.AdvertiseAddr, id.DataPathAddr, api.Second{})
}

// Second returns the node's addresses of the other IP version as they are now. They are not saved: an
// IPv6 address may come long after the daemon has started, and change at any time.
func (id Identity) Second() (api.Second, error) {
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V6) })
	if err != nil {
		return api.Second{}, fmt.Errorf("list IPv6 addresses: %w", err)
	}
	system, err := systemAddresses()
	if err != nil {
		return api.Second{}, err
	}
	flags := map[netip.Addr]int{}
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		flags[ip] = a.Flags
	}
	return id.second(system, flags), nil
}

// second determines them from the machine's addresses, and the kernel's flags of those of IPv6.
func (id Identity) second(system []local, flags map[netip.Addr]int) (s api.Second) {
	if id.Underlay.On() {
		return s
	}
	own := id.Addrs()
	everywhere := hostOf(id.ListenAddr) == ""
	six := own.Addr.Addr()
	switch {
	case six.Is6():
		if everywhere && own.DataPath.Is4() {
			s.Addr = netip.AddrPortFrom(own.DataPath, id.Port())
		}
	case !everywhere:
		return s // a node without IPv4 could not reach its port
	default:
		if six = own.DataPath; six.Is4() {
			six = lastingIPv6(system, holder(id.DataPathAddr, system), flags)
		}
		if !six.IsValid() {
			return s
		}
		s.Addr = netip.AddrPortFrom(six, id.Port())
	}
	if own.DataPath.Is4() {
		s.DataPath = six
	}
	return s
}

// lastingIPv6 returns the best IPv6 address of an interface, or of the machine if that is "": a configured
// one before one from a router, then a public one. Other interfaces may lead to networks that the user has kept
// the tunnels out of.
func lastingIPv6(system []local, iface string, flags map[netip.Addr]int) netip.Addr {
	var all []netip.Addr
	for _, l := range system {
		if l.addr.Is6() && (iface == "" || l.iface == iface) && lasts(flags[l.addr]) {
			all = append(all, l.addr)
		}
	}
	if len(all) == 0 {
		return netip.Addr{}
	}
	return slices.MinFunc(all, func(a, b netip.Addr) int { // public addresses are the lower ones
		more := func(flag int) int { return flags[a]&flag - flags[b]&flag }
		return cmp.Or(more(unix.IFA_F_DEPRECATED), -more(unix.IFA_F_PERMANENT), a.Compare(b))
	})
}

// lasts reports whether an IPv6 address with these flags works, and stays on this machine. One that was added as
// deprecated may be a floating address, shoal's or keepalived's. One from a router that has fallen silent
// is deprecated, too, but works for hours more: it is the last choice.
func lasts(flags int) bool {
	floating := flags&unix.IFA_F_DEPRECATED != 0 && flags&(unix.IFA_F_PERMANENT|unix.IFA_F_NODAD) != 0
	return !floating && flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0
}
