package netkit

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// MinIPv6MTU is the minimum MTU that an interface needs for IPv6.
const MinIPv6MTU = 1280

// CarriesIPv6 reports whether the MTU of the encrypted or unencrypted tunnels to other nodes is large enough
// for IPv6. A tunnel that does not exist is ignored.
func CarriesIPv6(encrypted bool) bool {
	carries := func(name string) bool {
		link, err := netlink.LinkByName(name)
		return err != nil || link.Attrs().MTU >= MinIPv6MTU
	}
	if encrypted {
		return carries(EncryptedTunnel)
	}
	return carries(Tunnel) && carries(SecondTunnel)
}

// HasIPv6 reports whether the kernel supports IPv6.
func HasIPv6() bool {
	_, err := os.Stat("/proc/sys/net/ipv6")
	return err == nil
}

// IPv6Disabled reports whether the host's administrator has disabled IPv6 or the kernel does not support it.
func IPv6Disabled() bool {
	b, err := os.ReadFile("/proc/sys/net/ipv6/conf/all/disable_ipv6")
	return err != nil || strings.TrimSpace(string(b)) != "0"
}

// TuneIPv6 enables or disables IPv6 on an interface that connects to a container or to other nodes. The
// interface gets no link-local address, because such an address would bypass the firewall.
func TuneIPv6(name string, on bool) error {
	conf := func(value, key string) error { return Sysctl(value, "net", "ipv6", "conf", name, key) }
	if !on {
		if err := conf("1", "disable_ipv6"); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	const none = "1"
	if b, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + name + "/addr_gen_mode"); err == nil && strings.TrimSpace(string(b)) != none {
		// Disable IPv6 first to remove any link-local address that the kernel has already assigned, as it
		// does when the MTU becomes large enough.
		if err := conf("1", "disable_ipv6"); err != nil {
			return err
		}
	}
	return errors.Join(
		conf(none, "addr_gen_mode"),
		conf("0", "accept_ra"),
		conf("0", "accept_redirects"),
		conf("1", "forwarding"),
		conf("0", "disable_ipv6"),
	)
}

const ipv6Conf = "/proc/sys/net/ipv6/conf"

// ForwardsIPv6 reports whether the host forwards IPv6 packets.
func ForwardsIPv6() (bool, error) {
	on, err := os.ReadFile(filepath.Join(ipv6Conf, "all/forwarding"))
	if err != nil {
		return false, fmt.Errorf("read sysctl: %w", err)
	}
	return strings.TrimSpace(string(on)) != "0", nil
}

// ForwardIPv6 enables IPv6 forwarding on the host. A forwarding host ignores router advertisements unless
// accept_ra is 2, so ForwardIPv6 first sets that value on all interfaces that accept advertisements.
// Otherwise the host would lose its default route and its addresses.
func ForwardIPv6() error {
	if on, err := ForwardsIPv6(); on || err != nil {
		return err
	}
	all, err := os.ReadDir(ipv6Conf)
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	for _, dir := range all { // This includes "default", which applies to interfaces that are created later.
		value := func(key string) string {
			b, _ := os.ReadFile(filepath.Join(ipv6Conf, dir.Name(), key)) // The interface may have been removed in the meantime.
			return strings.TrimSpace(string(b))
		}
		if dir.Name() == "all" || value("accept_ra") != "1" || value("forwarding") != "0" {
			continue
		}
		if err := Sysctl("2", "net", "ipv6", "conf", dir.Name(), "accept_ra"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return Sysctl("1", "net", "ipv6", "conf", "all", "forwarding")
}

// Temporary reports whether an address is an IPv6 privacy address. The kernel replaces such addresses within
// a day, so other nodes must not rely on them. For IPv4, the same flag marks secondary addresses in a subnet.
func Temporary(a netlink.Addr) bool {
	return a.IP.To4() == nil && a.Flags&unix.IFA_F_TEMPORARY != 0
}

// forever is an address lifetime, in seconds, that effectively never expires.
const forever = math.MaxInt32

// AddGateway6 adds to an interface the IPv6 address at which containers reach their host. The address is
// marked as deprecated, so the host uses it as a source address only if it has no other.
func AddGateway6(link netlink.Link) error {
	a := &netlink.Addr{IPNet: Host(Gateway6), Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, ValidLft: forever}
	if err := netlink.AddrReplace(link, a); err != nil {
		return fmt.Errorf("add gateway address %s to %s: %w", Gateway6, link.Attrs().Name, err)
	}
	return nil
}

// LocalhostRoute6 returns the route that lets an interface accept a container's replies to packets that the
// host sent from ::1. IPv6 has no route_localnet, and it looks up the route to ::1 only among the routes of
// the incoming interface. The high metric keeps the route from being used for anything else. The metric
// differs per interface because the kernel identifies routes by their metric.
func LocalhostRoute6(iface int) netlink.Route {
	// The netlink library stores the metric as an int, which becomes negative on 32-bit machines.
	metric := 4_000_000_000 + uint32(iface)
	return netlink.Route{
		LinkIndex: iface, Dst: Host(netip.IPv6Loopback()), Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL,
		Protocol: RouteProtocol, Priority: int(metric),
	}
}

// RemoveGateway6 removes from an interface the IPv6 address at which containers reach their host.
func RemoveGateway6(link netlink.Link) error {
	if err := netlink.AddrDel(link, &netlink.Addr{IPNet: Host(Gateway6)}); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove gateway address %s from %s: %w", Gateway6, link.Attrs().Name, err)
	}
	return nil
}
