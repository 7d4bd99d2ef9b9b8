package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// defaultPort is the default port for all traffic between nodes, except the overlay network tunnels.
const defaultPort = 2377

// local is an IP address of this machine, together with its network interface.
type local struct {
	iface string
	addr  netip.Addr
}

// systemAddresses returns the IP addresses at which other machines may reach this machine. It excludes
// loopback, link-local, temporary and floating addresses, and the addresses of container bridges.
func systemAddresses(network hostnet.Network) ([]local, error) {
	system, _, err := systemAddressesAndFlags(network)
	return system, err
}

// systemAddressesAndFlags is like systemAddresses, but also returns the kernel's flags for each IP address.
func systemAddressesAndFlags(network hostnet.Network) ([]local, map[netip.Addr]int, error) {
	if network != nil {
		return staticAddresses(network)
	}
	ifaces, err := net.Interfaces()
	if err != nil {
		return nil, nil, fmt.Errorf("list network interfaces: %w", err)
	}
	addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, nil, fmt.Errorf("list IP addresses: %w", err)
	}
	var out []local
	flags := map[netip.Addr]int{}
	for _, i := range ifaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 || isContainerInterface(i.Name) {
			continue
		}
		for _, a := range addrs {
			if ip, _ := netip.AddrFromSlice(a.IP); a.LinkIndex == i.Index && ip.IsGlobalUnicast() && !netkit.Temporary(a) && !netkit.Floating(a) {
				out = append(out, local{i.Name, ip.Unmap()})
				flags[ip.Unmap()] = a.Flags
			}
		}
	}
	return out, flags, nil
}

// staticAddresses is systemAddressesAndFlags for a network that is not the operating system's. Such a network
// has no temporary, leased or floating IP addresses.
func staticAddresses(network hostnet.Network) ([]local, map[netip.Addr]int, error) {
	ifaces, err := network.Interfaces()
	if err != nil {
		return nil, nil, fmt.Errorf("list network interfaces: %w", err)
	}
	var out []local
	flags := map[netip.Addr]int{}
	for _, i := range ifaces {
		addrs, err := i.Addrs()
		if err != nil {
			return nil, nil, fmt.Errorf("list the IP addresses of %s: %w", i.Name, err)
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && i.Flags&net.FlagUp != 0 && p.Addr().IsGlobalUnicast() {
				out = append(out, local{i.Name, p.Addr()})
				flags[p.Addr()] = unix.IFA_F_PERMANENT
			}
		}
	}
	return out, flags, nil
}

// isContainerInterface reports whether an interface was created by a container engine or
// by shoal.
func isContainerInterface(name string) bool {
	for _, p := range []string{"docker", "br-", "veth", "shl", netkit.Underlay} {
		if strings.HasPrefix(name, p) {
			return true
		}
	}
	return false
}

// explainSelfUnreachable adds a hint to err, which reports that a node could not connect to itself, if no local
// interface has the node's advertised address. Behind NAT, such an address can be correct.
func explainSelfUnreachable(advertised string, system []local, err error) error {
	a, parseErr := netip.ParseAddrPort(advertised)
	if parseErr != nil || slices.ContainsFunc(system, func(l local) bool { return l.addr == a.Addr() }) {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
		"%v; the advertised address %s belongs to no interface of this machine: "+
			"repeat the command with --advertise-addr set to a local IP address", err, a.Addr()))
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
	} else if known, err = chooseAdvertiseAddr(system); err != nil {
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

// tunnelAddress returns the IP address at which tunnels from other nodes end. IPv4 is preferred, so that
// nodes without IPv6 can connect: a node that advertises an IPv6 address uses its IPv4 address for tunnels if
// it has exactly one.
func tunnelAddress(known netip.Addr, dataPath string, system []local) (netip.Addr, error) {
	if dataPath == "" {
		if v4, err := chooseAdvertiseAddr(system); !known.Is4() && err == nil && v4.Is4() {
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

// resolve parses an IP address or an interface name, with or without a port.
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
		return netip.Addr{}, 0, invalid("%s %q is neither an IP address nor an interface with an IP address", what, s)
	}
	return netip.Addr{}, 0, invalid("%s: interface %s has more than one address (%s): specify one of these addresses", what, host, list(found))
}

// chooseAdvertiseAddr returns the IP address to advertise if the user specified none. The machine must have exactly one
// candidate, and IPv4 is preferred over IPv6. The error messages begin like Docker's, so that the docker CLI
// appends its hint on how to specify an address.
func chooseAdvertiseAddr(system []local) (netip.Addr, error) {
	all := make([]netip.Addr, 0, len(system))
	for _, l := range system {
		all = append(all, l.addr)
	}
	if v4 := only4(all); len(v4) > 0 {
		all = v4
	}
	switch len(all) {
	case 0:
		err := invalid("could not find the system's IP address")
		return netip.Addr{}, api.WithCode(err, api.ReasonNoAdvertiseAddress)
	case 1:
		return all[0], nil
	}
	ambiguous := invalid("could not choose an IP address to advertise since this system has multiple addresses (%s)", list(all))
	return netip.Addr{}, api.WithCode(ambiguous, api.ReasonNoAdvertiseAddress)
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

// portFree returns an error if the node's port is in use. The error names the process that uses the port.
func portFree(network hostnet.Network, addr string) error {
	tcp, err := hostnet.Or(network).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return portTaken("tcp", addr, err)
	}
	defer tcp.Close()
	udp, err := hostnet.Or(network).ListenPacket(context.Background(), "udp", addr)
	if err != nil {
		return portTaken("udp", addr, err)
	}
	return udp.Close()
}

func portTaken(protocol, addr string, err error) error {
	if !errors.Is(err, syscall.EADDRINUSE) {
		return invalid("listen address %s: %v", addr, err)
	}
	owner := netkit.Owner{}
	if a, err := netip.ParseAddrPort(addr); err == nil {
		// If the process cannot be determined, the error message is merely less helpful.
		owner, _, _ = netkit.PortOwner(protocol, a.Port())
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
		"listen address %s: %s already uses the %s port (address already in use); "+
			"stop that process, or choose another port with --listen-addr", addr, owner, protocol))
}
