package floating

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// lifetime is how long the kernel keeps a floating IP if the daemon does not renew it. The lifetime must be
// long enough for a restart or upgrade of the daemon, and must expire before the managers mark an
// unresponsive node as DOWN.
const lifetime = netkit.FloatingLifetime

// iface is a network interface that is up and connects to other machines.
type iface struct {
	index int
	name  string
	mac   net.HardwareAddr
}

// hostAddr is an IP address of this host, with its interface.
type hostAddr struct {
	on   iface
	addr netip.Prefix
	// floating is true if the address is a floating IP that this daemon or a previous daemon added.
	floating bool
}

// ownNetworks matches the names of the host-local bridge interfaces that Docker creates.
var ownNetworks = lazyregexp.New(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// hostAddrs returns this host's IP addresses on the interfaces that can hold floating IPs.
func hostAddrs() (all []hostAddr, err error) {
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	links := map[int]*iface{} // nil for interfaces that cannot hold floating IPs
	for _, a := range addrs {
		p, ok := prefixOf(a)
		if !ok {
			continue
		}
		on, known := links[a.LinkIndex]
		if !known {
			if on, err = ifaceOf(a.LinkIndex); err != nil {
				return nil, err
			}
			links[a.LinkIndex] = on
		}
		if on != nil {
			all = append(all, hostAddr{*on, p, netkit.Floating(a)})
		}
	}
	slices.SortFunc(all, func(a, b hostAddr) int {
		return cmp.Or(cmp.Compare(a.on.name, b.on.name), a.addr.Addr().Compare(b.addr.Addr()), cmp.Compare(a.addr.Bits(), b.addr.Bits()))
	})
	return all, nil
}

// prefixOf returns an IP address with its prefix length. ok is false if other hosts cannot reach the address,
// or if the address is temporary. It also skips the containers' gateway address, which is on the interface of
// every container with IPv6: there may be many such interfaces, and none of them is relevant.
func prefixOf(a netlink.Addr) (p netip.Prefix, ok bool) {
	addr, ok := netip.AddrFromSlice(a.IP)
	if addr = addr.Unmap(); !ok || !addr.IsGlobalUnicast() || addr == netkit.Gateway6 || netkit.Temporary(a) {
		return netip.Prefix{}, false
	}
	bits, _ := a.Mask.Size()
	return netip.PrefixFrom(addr, bits), true
}

// ifaceOf returns the interface with the given index. It returns nil if the interface is down, does not use
// MAC addresses, or belongs to a container network.
func ifaceOf(index int) (*iface, error) {
	link, err := netlink.LinkByIndex(index)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil // The interface was removed in the meantime.
	}
	if err != nil {
		return nil, fmt.Errorf("find interface %d: %w", index, err)
	}
	at := link.Attrs()
	const up = unix.IFF_UP | unix.IFF_RUNNING
	if at.RawFlags&up != up || at.RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP) != 0 || len(at.HardwareAddr) != len(broadcastMAC) ||
		strings.HasPrefix(at.Name, netkit.IfacePrefix) || strings.HasPrefix(at.Name, netkit.Tunnel) || ownNetworks().MatchString(at.Name) {
		return nil, nil
	}
	return &iface{index, at.Name, at.HardwareAddr}, nil
}

// interfaceIn returns the interface on which this host has an address of its own in the subnet of a floating IP.
func interfaceIn(here []hostAddr, p netip.Prefix) (on iface, ok bool) {
	for _, h := range here {
		if !h.floating && h.addr.Masked() == p.Masked() {
			return h.on, true
		}
	}
	return on, false
}

// maxReported is the maximum number of its own IP addresses that a node reports to the managers.
const maxReported = 256

// reported returns this host's own IP addresses, without floating IPs, in the form that is sent to the managers.
func reported(all []hostAddr) (out []api.HostAddr) {
	for _, h := range all {
		if !h.floating && len(out) < maxReported {
			out = append(out, api.HostAddr{Interface: h.on.name, Addr: h.addr})
		}
	}
	return out
}

// HostAddrs returns the host's own IP addresses in the form that is reported to the managers. It returns
// nothing if this process cannot hold floating IPs.
func HostAddrs() ([]api.HostAddr, error) {
	if checkPacketSocket() != nil {
		return nil, nil
	}
	here, err := hostAddrs()
	return reported(here), err
}

// set adds a floating IP to an interface, or extends the IP's lifetime if the interface already has it.
func set(on iface, a netip.Addr) error {
	addr := kernelAddr(a)
	// The preferred lifetime stays 0, so that the host does not use the floating IP as the source of its own
	// connections.
	addr.ValidLft = int(lifetime / time.Second)
	if a.Is6() {
		// Skip the kernel's duplicate address detection: the daemon has already run its own, faster check.
		addr.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	}
	if err := netlink.AddrReplace(linkOf(on), addr); err != nil {
		return fmt.Errorf("add IP address %s to interface %s: %w", a, on.name, err)
	}
	return nil
}

// unset removes a floating IP from an interface. It does nothing if the IP is already gone or has become one
// of the host's own addresses.
func unset(on iface, a netip.Addr) error {
	all, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(linkOf(on), unix.AF_UNSPEC) })
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", on.name, err)
	}
	for _, has := range all {
		if !has.IP.Equal(a.AsSlice()) || !netkit.Floating(has) {
			continue
		}
		err := netlink.AddrDel(linkOf(on), kernelAddr(a))
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("remove IP address %s from interface %s: %w", a, on.name, err)
		}
	}
	return nil
}

// kernelAddr returns an IP address as a single-address subnet (/32 or /128). The kernel then treats it as
// independent of the interface's other addresses, so removing one address does not affect the others.
func kernelAddr(a netip.Addr) *netlink.Addr { return &netlink.Addr{IPNet: netkit.Host(a)} }

func linkOf(on iface) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: on.index, Name: on.name}}
}
