package floating

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/network/netkit"
)

// lifetime is how long the kernel keeps a floating address without the daemon. It must outlast a restart
// and an upgrade of the daemon, and end before the managers declare a silent node DOWN.
const lifetime = 12 * time.Second

// iface is an interface that is up and has a link to others.
type iface struct {
	index int
	name  string
	mac   net.HardwareAddr
}

// hostAddr is an address of this host.
type hostAddr struct {
	on   iface
	addr netip.Prefix
	// floating is set if the daemon added it, this one or an earlier one. They are recognized by what nobody else
	// sets: a single address that expires within seconds, and that the host does not use for its own connections.
	floating bool
}

func isFloating(a netlink.Addr) bool {
	ones, bits := a.Mask.Size()
	return ones == bits && a.PreferedLft == 0 && a.ValidLft <= int(lifetime/time.Second)
}

// ownNetworks are interfaces that Docker creates, each host its own.
var ownNetworks = regexp.MustCompile(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// hostAddrs returns the addresses of this host on interfaces where it can hold others.
func hostAddrs() (all []hostAddr, err error) {
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	links := map[int]*iface{} // nil for those that do not count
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
			all = append(all, hostAddr{*on, p, isFloating(a)})
		}
	}
	slices.SortFunc(all, func(a, b hostAddr) int {
		return cmp.Or(cmp.Compare(a.on.name, b.on.name), a.addr.Addr().Compare(b.addr.Addr()), cmp.Compare(a.addr.Bits(), b.addr.Bits()))
	})
	return all, nil
}

// prefixOf returns an address with its subnet; ok is false if other hosts cannot reach it, or it changes by itself. The
// containers' gateway is on the interface of each container with IPv6: there may be many, and none needs to be looked at.
func prefixOf(a netlink.Addr) (p netip.Prefix, ok bool) {
	addr, ok := netip.AddrFromSlice(a.IP)
	if addr = addr.Unmap(); !ok || !addr.IsGlobalUnicast() || addr == netkit.Gateway6 || netkit.Temporary(a) {
		return netip.Prefix{}, false
	}
	bits, _ := a.Mask.Size()
	return netip.PrefixFrom(addr, bits), true
}

// ifaceOf returns an interface; nil if it is down, has no hardware addresses, or is a network of containers.
func ifaceOf(index int) (*iface, error) {
	link, err := netlink.LinkByIndex(index)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil // removed meanwhile
	}
	if err != nil {
		return nil, fmt.Errorf("find interface %d: %w", index, err)
	}
	at := link.Attrs()
	const up = unix.IFF_UP | unix.IFF_RUNNING
	if at.RawFlags&up != up || at.RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP) != 0 || len(at.HardwareAddr) != len(everybody) ||
		strings.HasPrefix(at.Name, netkit.IfacePrefix) || strings.HasPrefix(at.Name, netkit.Tunnel) || ownNetworks.MatchString(at.Name) {
		return nil, nil
	}
	return &iface{index, at.Name, at.HardwareAddr}, nil
}

// interfaceIn returns the interface on which this host is in the subnet of a floating address.
func interfaceIn(here []hostAddr, p netip.Prefix) (on iface, ok bool) {
	for _, h := range here {
		if !h.floating && h.addr.Masked() == p.Masked() {
			return h.on, true
		}
	}
	return on, false
}

// maxReported limits what a node tells the managers of its own addresses.
const maxReported = 256

// reported returns what the managers are told of this host's own addresses.
func reported(all []hostAddr) (out []api.HostAddr) {
	for _, h := range all {
		if !h.floating && len(out) < maxReported {
			out = append(out, api.HostAddr{Interface: h.on.name, Addr: h.addr})
		}
	}
	return out
}

// HostAddrs returns what a Holder would report now: nothing, if this process can hold no addresses.
func HostAddrs() ([]api.HostAddr, error) {
	if mayAsk() != nil {
		return nil, nil
	}
	here, err := hostAddrs()
	return reported(here), err
}

// set gives an interface a floating address, or extends its lifetime.
func set(on iface, a netip.Addr) error {
	addr := kernelAddr(a)
	addr.ValidLft = int(lifetime / time.Second) // and no preferred lifetime: the host's own connections use its own addresses
	if a.Is6() {
		addr.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE // we have asked before, and faster
	}
	if err := netlink.AddrReplace(linkOf(on), addr); err != nil {
		return fmt.Errorf("set %s on %s: %w", a, on.name, err)
	}
	return nil
}

// unset removes a floating address; it may be gone already, or have become the host's own.
func unset(on iface, a netip.Addr) error {
	all, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(linkOf(on), unix.AF_UNSPEC) })
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", on.name, err)
	}
	for _, has := range all {
		if !has.IP.Equal(a.AsSlice()) || !isFloating(has) {
			continue
		}
		err := netlink.AddrDel(linkOf(on), kernelAddr(a))
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("remove %s from %s: %w", a, on.name, err)
		}
	}
	return nil
}

// kernelAddr returns an address as a subnet of its own: so no other address of the interface depends on it, and the
// other way around.
func kernelAddr(a netip.Addr) *netlink.Addr { return &netlink.Addr{IPNet: netkit.Host(a)} }

func linkOf(on iface) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: on.index, Name: on.name}}
}
