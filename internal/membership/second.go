package membership

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// Addrs returns the node's advertise address and data path address.
func (id Identity) Addrs() api.NodeAddrs {
	return api.ParseNodeAddrs(id.AdvertiseAddr, id.DataPathAddr, api.Second{})
}

// Second is SecondOn for the operating system's network.
func (id Identity) Second() (api.Second, error) { return id.SecondOn(nil) }

// SecondOn returns the node's current addresses in the other IP version (IPv6 if its primary address is IPv4,
// and vice versa). These addresses are not saved, because an IPv6 address may appear long after the daemon
// has started and may change at any time.
func (id Identity) SecondOn(network hostnet.Network) (api.Second, error) {
	system, flags, err := systemAddressesAndFlags(network)
	if err != nil {
		return api.Second{}, err
	}
	return id.second(system, flags), nil
}

// second determines the node's addresses in the other IP version from the machine's IP addresses and the
// kernel's flags for the IPv6 addresses.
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
		return s // This node listens on a single IPv4 address, so a node without IPv4 could not reach its port.
	default:
		if six = own.DataPath; six.Is4() {
			six = bestStableIPv6(system, interfaceWithAddr(id.DataPathAddr, system), flags)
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

// bestStableIPv6 returns the best IPv6 address of a network interface, or of the whole machine if iface is "".
// It prefers a statically configured address to an address from a router, and then prefers a public address.
// Other interfaces are not considered, because they may connect to networks that the user does not want the
// tunnels to use.
func bestStableIPv6(system []local, iface string, flags map[netip.Addr]int) netip.Addr {
	var all []netip.Addr
	for _, l := range system {
		if l.addr.Is6() && (iface == "" || l.iface == iface) && isStableIPv6(flags[l.addr]) {
			all = append(all, l.addr)
		}
	}
	if len(all) == 0 {
		return netip.Addr{}
	}
	// Public IPv6 addresses are numerically lower than private addresses, so they sort first.
	return slices.MinFunc(all, func(a, b netip.Addr) int {
		more := func(flag int) int { return flags[a]&flag - flags[b]&flag }
		return cmp.Or(more(unix.IFA_F_DEPRECATED), -more(unix.IFA_F_PERMANENT), a.Compare(b))
	})
}

// isStableIPv6 reports whether an IPv6 address with these kernel flags is usable and will stay on this machine. An
// address that was added as deprecated may be a floating IP of shoal or keepalived, and is rejected. An
// address from a router that has stopped advertising is also deprecated, but keeps working for hours, so it
// is accepted as a last resort.
func isStableIPv6(flags int) bool {
	floating := flags&unix.IFA_F_DEPRECATED != 0 && flags&(unix.IFA_F_PERMANENT|unix.IFA_F_NODAD) != 0
	return !floating && flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0
}
