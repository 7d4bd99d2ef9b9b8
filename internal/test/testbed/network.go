package testbed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	groundName = "switch"
	clientName = "client"
	bridgeName = "br0"
	portName   = "eth0" // a host's only network interface
)

// makeGround creates the testbed's network: a bridge in its own network namespace, which is also the hosts'
// gateway, and a veth pair that connects the bridge to the real machine. Because the bridge is not in the
// machine's namespace, the machine's firewall and bridge settings do not affect traffic between hosts, and
// killing one process removes the whole network.
//
// The gateway forwards packets but has no default route, so connections to addresses outside the testbed fail
// immediately. For example, an image pull from a registry fails within milliseconds instead of timing out.
func (b *Bed) makeGround() error {
	g := b.ground
	if err := g.hold(); err != nil {
		return err
	}
	if err := g.makeGateway(b.state.Subnet); err != nil {
		return err
	}
	outside, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer outside.Close()
	if err := g.plug(b.state.link(), b.state.link(), netlink.NsPid(os.Getpid())); err != nil {
		return err
	}
	return raise(outside, b.state.link(), masked(b.state.address(machineNumber)))
}

// makeGateway gives the host a bridge with the first address of a subnet, and
// lets it forward packets.
func (h *Host) makeGateway(subnet netip.Prefix) error {
	// Disable the default rate limit for ICMP errors, because a connection whose ICMP error is suppressed
	// would time out instead of failing.
	if err := errors.Join(h.sysctl("ipv4/ip_forward", "1"), h.sysctl("ipv4/icmp_ratemask", "0")); err != nil {
		return err
	}
	// The setting does not exist if the kernel module br_netfilter is not loaded, and then there is nothing
	// to disable.
	if err := h.sysctl("bridge/bridge-nf-call-iptables", "0"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	inside, err := h.netlink()
	if err != nil {
		return err
	}
	defer inside.Close()
	// Set a fixed MAC address, because a bridge otherwise changes its MAC address as ports are added and removed.
	la := attrs(bridgeName)
	la.HardwareAddr = append(net.HardwareAddr{2, 0}, nth(subnet, gatewayNumber).AsSlice()...)
	if err := inside.LinkAdd(&netlink.Bridge{LinkAttrs: la}); err != nil {
		return fmt.Errorf("add bridge: %w", err)
	}
	if err := raise(inside, "lo", nil); err != nil {
		return err
	}
	return raise(inside, bridgeName, masked(nth(subnet, gatewayNumber)))
}

// sysctl changes one of the host's settings below /proc/sys/net.
func (h *Host) sysctl(key, value string) error {
	return h.OnNetwork(func() error { return os.WriteFile("/proc/sys/net/"+key, []byte(value), 0) })
}

// plug creates a veth pair between the host's bridge and another network namespace. The argument port is the
// name of the end that is attached to the bridge.
func (h *Host) plug(port, name string, peer netlink.NsPid) error {
	ground, err := h.netlink()
	if err != nil {
		return err
	}
	defer ground.Close()
	bridge, err := ground.LinkByName(bridgeName)
	if err != nil {
		return fmt.Errorf("find bridge: %w", err)
	}
	la := attrs(port)
	la.MasterIndex = bridge.Attrs().Index
	la.Flags = net.FlagUp
	if err := ground.LinkAdd(&netlink.Veth{LinkAttrs: la, PeerName: name, PeerNamespace: peer}); err != nil {
		return fmt.Errorf("plug in %s: %w", port, err)
	}
	return nil
}

func attrs(name string) netlink.LinkAttrs {
	la := netlink.NewLinkAttrs()
	la.Name = name
	return la
}

// raise brings a network interface up, after assigning the IP address if address is not nil.
func raise(h *netlink.Handle, name string, address *net.IPNet) error {
	link, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find %s: %w", name, err)
	}
	if address != nil {
		if err := h.AddrReplace(link, &netlink.Addr{IPNet: address}); err != nil {
			return fmt.Errorf("give %s the address %s: %w", name, address, err)
		}
	}
	if err := h.LinkSetUp(link); err != nil {
		return fmt.Errorf("switch %s on: %w", name, err)
	}
	return nil
}

// OnNetwork calls fn on a thread in the host's network namespace. Sockets that fn opens remain in that namespace.
func (h *Host) OnNetwork(fn func() error) error { return enter(h.pid, unix.CLONE_NEWNET, fn) }

// connect connects the host to the testbed's network.
func (h *Host) connect() error {
	if err := h.upstream().plug(h.Name, portName, netlink.NsPid(h.pid)); err != nil {
		return err
	}
	return h.configure()
}

// configure gives the host its IP addresses and its default route. Hosts in simulated sites behind a NAT
// router get no IPv6 address.
func (h *Host) configure() error {
	inside, err := h.netlink()
	if err != nil {
		return err
	}
	defer inside.Close()
	if err := raise(inside, "lo", nil); err != nil {
		return err
	}
	if err := raise(inside, portName, masked(h.IP)); err != nil {
		return err
	}
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil && h.behind == nil {
		link, err := inside.LinkByName(portName)
		if err != nil {
			return fmt.Errorf("find %s: %w", portName, err)
		}
		// Skip duplicate address detection, because the testbed assigns each IPv6 address only once.
		address := &netlink.Addr{IPNet: &net.IPNet{IP: h.IPv6().AsSlice(), Mask: net.CIDRMask(96+h.bed.state.Subnet.Bits(), 128)}, Flags: unix.IFA_F_NODAD}
		if err := inside.AddrReplace(link, address); err != nil {
			return fmt.Errorf("give %s the address %s: %w", h.Name, h.IPv6(), err)
		}
	}
	gateway := nth(netip.PrefixFrom(h.IP, 24), gatewayNumber).AsSlice()
	if err := inside.RouteReplace(&netlink.Route{Gw: gateway}); err != nil {
		return fmt.Errorf("route to %s: %w", net.IP(gateway), err)
	}
	return nil
}

// LinkDown takes the host's network link down, which isolates the host until LinkUp is called.
func (h *Host) LinkDown() error { return h.port((*netlink.Handle).LinkSetDown) }

// LinkUp brings the host's network link back up.
func (h *Host) LinkUp() error { return h.port((*netlink.Handle).LinkSetUp) }

// port applies an action to the bridge's end of the host's veth pair. The host therefore keeps its own
// network settings, and only sees the carrier go down or up.
func (h *Host) port(act func(*netlink.Handle, netlink.Link) error) error {
	return h.upstream().onLink(h.Name, act)
}

// upstream returns the switch or router whose bridge the host is connected to.
func (h *Host) upstream() *Host { return cmp.Or(h.behind, h.bed.ground) }

// onLink calls act for one of the host's interfaces.
func (h *Host) onLink(name string, act func(*netlink.Handle, netlink.Link) error) error {
	nl, err := h.netlink()
	if err != nil {
		return err
	}
	defer nl.Close()
	link, err := nl.LinkByName(name)
	if err == nil {
		err = act(nl, link)
	}
	if err != nil {
		return fmt.Errorf("interface %s of %s: %w", name, h.Name, err)
	}
	return nil
}

// attach adds a network interface of the host to a bridge on the same host.
func (h *Host) attach(port, bridge string) error {
	return h.onLink(port, func(nl *netlink.Handle, link netlink.Link) error {
		return nl.LinkSetMaster(link, &netlink.Bridge{LinkAttrs: attrs(bridge)})
	})
}

// netlink opens a netlink handle in the host's network namespace.
//
// It avoids netlink.NewHandleAt, which could briefly switch the main thread to that namespace. The kernel
// treats the main thread's namespace as the namespace of the process, so a concurrent makeGround would put
// another testbed's veth interface into the wrong namespace.
func (h *Host) netlink() (handle *netlink.Handle, err error) {
	err = h.OnNetwork(func() (err error) {
		handle, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open netlink in %s: %w", h.Name, err)
	}
	return handle, nil
}
