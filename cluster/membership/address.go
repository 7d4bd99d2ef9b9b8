package membership

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"

	"shoal/network/netkit"
)

// defaultPort is the port for everything except the tunnels.
const defaultPort = 2377

// local is one address of this machine.
type local struct {
	iface string
	addr  netip.Addr
}

// systemAddresses returns the addresses at which other machines may reach this one:
// not loopback, not link-local, not temporary, and not those of container bridges.
func systemAddresses() ([]local, error) {
	ifaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list network interfaces: %w", err)
	}
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var out []local
	for _, i := range ifaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 || forContainers(i.Name) {
			continue
		}
		for _, a := range addrs {
			if ip, _ := netip.AddrFromSlice(a.IP); a.LinkIndex == i.Index && ip.IsGlobalUnicast() && !netkit.Temporary(a) {
				out = append(out, local{i.Name, ip.Unmap()})
			}
		}
	}
	return out, nil
}

// forContainers reports whether an interface was created by a container engine or
// by shoal.
func forContainers(name string) bool {
	for _, p := range []string{"docker", "br-", "veth", "shl", netkit.Underlay} {
		if strings.HasPrefix(name, p) {
			return true
		}
	}
	return false
}

// explainSilence completes err, which says that a node did not reach itself, if no interface has
// the address that it advertises. Behind NAT, that can be right.
func explainSilence(advertised string, system []local, err error) error {
	a, parseErr := netip.ParseAddrPort(advertised)
	if parseErr != nil || slices.ContainsFunc(system, func(l local) bool { return l.addr == a.Addr() }) {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
		"%v; its address %s belongs to no interface of this machine: repeat the command with one that does (--advertise-addr)", err, a.Addr()))
}

// addresses determines a node's listen, advertise and data path addresses from the
// options of init or join and this machine's interfaces.
func addresses(listen, advertise, dataPath string, system []local) (Identity, error) {
	var id Identity
	listenAddr, port, err := resolve("listen address", listen, "0.0.0.0", defaultPort, system)
	if err != nil {
		return id, err
	}
	if advertise == "" && !listenAddr.IsUnspecified() {
		advertise = listenAddr.String()
	}
	var known netip.Addr
	advPort := port
	if advertise != "" {
		if known, advPort, err = resolve("advertise address", advertise, "", port, system); err != nil {
			return id, err
		}
	} else if known, err = choose(system); err != nil {
		return id, err
	}
	if known.IsUnspecified() || known.IsMulticast() {
		return id, invalid("advertise address must be a non-zero IP address or network interface (with optional port number), not %s", known)
	}
	path, err := tunnelAddress(known, dataPath, system)
	if err != nil {
		return id, err
	}
	id.ListenAddr = netip.AddrPortFrom(listenAddr, port).String()
	id.AdvertiseAddr = netip.AddrPortFrom(known, advPort).String()
	id.DataPathAddr = path.String()
	return id.located(system), nil
}

// tunnelAddress returns the address for tunnels from other nodes. That is IPv4 where there is any, for nodes
// without IPv6: a node that advertises an IPv6 address uses its IPv4 address for them if it has exactly one.
func tunnelAddress(known netip.Addr, dataPath string, system []local) (netip.Addr, error) {
	if dataPath == "" {
		if v4, err := choose(system); !known.Is4() && err == nil && v4.Is4() {
			return v4, nil
		}
		return known, nil
	}
	path, _, err := resolve("data path address", dataPath, "", 0, system)
	switch {
	case err != nil:
		return path, err
	case path.IsUnspecified() || path.IsMulticast() || path.IsLoopback():
		return path, invalid("data path address must be a non-zero IP address or network interface that other nodes can reach, not %s (--data-path-addr)", path)
	}
	return path, nil
}

// resolve parses an address or an interface name, with or without a port.
func resolve(what, s, hostDefault string, portDefault uint16, system []local) (netip.Addr, uint16, error) {
	host, port := s, portDefault
	if h, p, err := net.SplitHostPort(s); err == nil {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			return netip.Addr{}, 0, invalid("%s %q: invalid port %q", what, s, p)
		}
		host, port = h, uint16(n)
	}
	if host == "" {
		host = hostDefault
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap(), port, nil
	}
	var found []netip.Addr
	for _, l := range system {
		if l.iface == host {
			found = append(found, l.addr)
		}
	}
	if v4 := only4(found); len(v4) > 0 {
		found = v4
	}
	switch len(found) {
	case 1:
		return found[0], port, nil
	case 0:
		return netip.Addr{}, 0, invalid("%s %q is neither an IP address nor an interface with one", what, s)
	}
	return netip.Addr{}, 0, invalid("%s: interface %s has more than one address (%s): name one of them", what, host, list(found))
}

// choose returns the address to advertise if the user gave none: the only one there
// is, IPv4 before IPv6. The message begins like Docker's, whose command line then
// adds how to specify one.
func choose(system []local) (netip.Addr, error) {
	all := make([]netip.Addr, 0, len(system))
	for _, l := range system {
		all = append(all, l.addr)
	}
	if v4 := only4(all); len(v4) > 0 {
		all = v4
	}
	switch len(all) {
	case 0:
		return netip.Addr{}, invalid("could not find the system's IP address")
	case 1:
		return all[0], nil
	}
	return netip.Addr{}, invalid("could not choose an IP address to advertise since this system has multiple addresses (%s)", list(all))
}

func only4(addrs []netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, a := range addrs {
		if a.Is4() {
			out = append(out, a)
		}
	}
	return out
}

func list(addrs []netip.Addr) string {
	var s []string
	for _, a := range addrs {
		s = append(s, a.String())
	}
	return strings.Join(s, ", ")
}
