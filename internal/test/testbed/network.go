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

// makeGround creates the network: a bridge in a namespace of its own, which is
// also the hosts' gateway, and a veth pair that connects it to this machine. As
// the bridge is not in this machine's namespace, this machine's firewall and
// bridge settings do not affect the hosts' traffic, and ending one process
// removes everything.
//
// The gateway forwards but has no route out, so that everything outside the bed
// is refused at once: an engine's pull from a registry fails within
// milliseconds instead of after its timeouts.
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
	// ICMP errors are rate-limited by default, and connections whose error is
	// missing time out.
	if err := errors.Join(h.sysctl("ipv4/ip_forward", "1"), h.sysctl("ipv4/icmp_ratemask", "0")); err != nil {
		return err
	}
	// Without br_netfilter there is nothing to disable.
	if err := h.sysctl("bridge/bridge-nf-call-iptables", "0"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	inside, err := h.netlink()
	if err != nil {
		return err
	}
	defer inside.Close()
	// Without an address of its own, a bridge changes it as ports come and go.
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

// plug connects an interface in another namespace to the host's bridge; port is
// the name of the bridge's end.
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

// raise assigns an address to a link, if there is one, and sets the link up.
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

// OnNetwork calls fn on a thread in the host's network namespace. What fn opens stays there.
func (h *Host) OnNetwork(fn func() error) error { return enter(h.pid, unix.CLONE_NEWNET, fn) }

// connect connects the host to the bed's network.
func (h *Host) connect() error {
	if err := h.upstream().plug(h.Name, portName, netlink.NsPid(h.pid)); err != nil {
		return err
	}
	return h.configure()
}

// configure gives the host its addresses and its default route. Sites have no IPv6.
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
		// The bed assigns each address once, so no host has to ask for duplicates first.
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

// LinkDown disconnects the host's cable, which causes a partition, until
// LinkUp.
func (h *Host) LinkDown() error { return h.port((*netlink.Handle).LinkSetDown) }

// LinkUp reconnects the host's cable.
func (h *Host) LinkUp() error { return h.port((*netlink.Handle).LinkSetUp) }

// port changes the bridge's end of the cable, so that the host keeps its own
// settings and sees a lost carrier.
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

// attach makes one of the host's interfaces a port of one of its bridges.
func (h *Host) attach(port, bridge string) error {
	return h.onLink(port, func(nl *netlink.Handle, link netlink.Link) error {
		return nl.LinkSetMaster(link, &netlink.Bridge{LinkAttrs: attrs(bridge)})
	})
}

// netlink opens a netlink handle in the host's network namespace.
//
// netlink.NewHandleAt could switch the main thread to that namespace for a moment. The kernel takes the
// main thread's namespace for that of the process, so makeGround would put another bed's cable there.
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
