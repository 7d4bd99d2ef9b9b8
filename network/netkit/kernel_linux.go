package netkit

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// dumpAttempts is the maximum number of attempts in Dump. If a kernel table keeps changing faster than it can
// be read, Dump returns an error.
const dumpAttempts = 10

// Dump calls list until it returns a consistent result. A netlink dump is not atomic, and the kernel reports
// if the table changed during the dump.
func Dump[T any](list func() (T, error)) (T, error) {
	var out T
	var err error
	for range dumpAttempts {
		out, err = list()
		if !errors.Is(err, netlink.ErrDumpInterrupted) && !errors.Is(err, unix.EINTR) {
			return out, err
		}
	}
	return out, err
}

// Sysctl sets a kernel parameter under /proc/sys. It writes only if the value differs, because some sysctls
// flush caches on every write.
func Sysctl(value string, path ...string) error {
	p := filepath.Join(append([]string{"/proc/sys"}, path...)...)
	if hasValue(p, value) {
		return nil
	}
	if err := os.WriteFile(p, []byte(value), 0o644); err != nil {
		return fmt.Errorf("set sysctl: %w", err)
	}
	return nil
}

// hasValue reports whether a file in /proc/sys has a short value. Periodic repairs read several of these files for each
// container, and os.ReadFile needs three times as many system calls.
func hasValue(path, value string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	var text [256]byte
	n, err := unix.Read(fd, text[:])
	return err == nil && n < len(text) && strings.TrimSpace(string(text[:n])) == value
}

// IPNet converts a prefix to the type that netlink uses, and keeps the host bits.
func IPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// Host returns the /32 or /128 prefix of an IP address.
func Host(a netip.Addr) *net.IPNet { return IPNet(netip.PrefixFrom(a, a.BitLen())) }

// Prefix converts an IPv4 address or subnet from netlink to a netip.Prefix. ok is false if n is nil or not IPv4.
func Prefix(n *net.IPNet) (p netip.Prefix, ok bool) {
	p, ok = AnyPrefix(n)
	if !ok || !p.Addr().Is4() {
		return netip.Prefix{}, false
	}
	return p, true
}

// AnyPrefix converts an IPv4 or IPv6 address or subnet from netlink's type to a netip.Prefix.
func AnyPrefix(n *net.IPNet) (p netip.Prefix, ok bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	a, ok := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), bits), ok
}

// ContainerMTU returns the largest packet size that containers can send to other nodes without fragmentation.
// This is the MTU of the overlay tunnel or, if the tunnel does not exist yet, the MTU that it will have.
func ContainerMTU(encrypted bool) (int, error) {
	overhead := TunnelOverhead
	if encrypted {
		overhead = EncryptedOverhead
	}
	var tunnels []int
	for _, name := range []string{Tunnel, SecondTunnel} {
		link, err := netlink.LinkByName(name)
		if err == nil {
			tunnels = append(tunnels, link.Attrs().MTU)
		} else if !errors.As(err, &netlink.LinkNotFoundError{}) {
			return 0, fmt.Errorf("find tunnel: %w", err)
		}
	}
	if len(tunnels) > 0 {
		return slices.Min(tunnels) + TunnelOverhead - overhead, nil
	}
	routes, err := Dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, unix.AF_INET) })
	if err != nil {
		return 0, fmt.Errorf("list routes: %w", err)
	}
	least := DefaultMTU
	for _, r := range routes {
		if p, ok := Prefix(r.Dst); (ok && p.Bits() > 0) || r.LinkIndex == 0 {
			continue
		}
		// Assume that the other nodes are reached through the default route.
		link, err := netlink.LinkByIndex(r.LinkIndex)
		if err != nil {
			return 0, fmt.Errorf("find interface %d: %w", r.LinkIndex, err)
		}
		least = min(least, link.Attrs().MTU)
	}
	return least - overhead, nil
}

// EnsureGateway adds a local route that makes the containers' gateway address an address of this host.
func EnsureGateway() error {
	r, err := localRoute(Gateway)
	if err != nil {
		return err
	}
	if err := netlink.RouteReplace(r); err != nil {
		return fmt.Errorf("add a local route for gateway address %s: %w", Gateway, err)
	}
	return nil
}

// RemoveGateway removes the local route that makes the containers' gateway address an address of this host.
func RemoveGateway() error {
	r, err := localRoute(Gateway)
	if err != nil {
		return err
	}
	if err := netlink.RouteDel(r); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("release gateway address %s: %w", Gateway, err)
	}
	return nil
}

func localRoute(a netip.Addr) (*netlink.Route, error) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return nil, fmt.Errorf("find loopback: %w", err)
	}
	return &netlink.Route{
		LinkIndex: lo.Attrs().Index, Dst: Host(a), Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL,
		Scope: netlink.SCOPE_HOST, Protocol: RouteProtocol,
	}, nil
}
