package pathcheck

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// These are the names of the host side of the test interfaces. Only the client interface may send to other nodes.
const (
	ClientIface = netkit.DoctorIface
	ServerIface = netkit.IfacePrefix + "doctor1"
)

// Each veth pair is a separate link, so all pairs can use the same MAC addresses.
var (
	hostMAC = net.HardwareAddr{2, 'd', 0, 0, 0, 1}
	ownMAC  = net.HardwareAddr{2, 'd', 0, 0, 0, 2}
)

// Endpoint is a network namespace that is attached to the host like a container. Only this process refers to
// the namespace, so the kernel removes it with its interfaces and routes even if the process is killed.
type Endpoint struct {
	Addr  netip.Addr
	iface string
	ns    netns.NsHandle
}

// SpareAddrs returns the first and the last address of an IPv4 subnet, which are never assigned to tasks.
func SpareAddrs(subnet netip.Prefix) (first, last netip.Addr, ok bool) {
	return subnet.Masked().Addr(), netkit.LastAddr(subnet), subnet.Addr().Is4() && subnet.Bits() <= 30
}

// Attach creates a test endpoint. The caller must close it, and must not use the same interface name for two
// endpoints at once.
func Attach(iface string, addr netip.Addr) (*Endpoint, error) {
	e := &Endpoint{Addr: addr, iface: iface}
	err := netkit.InNewNetNS(func() (err error) {
		e.ns, err = netns.Get()
		return err
	})
	if err != nil {
		return nil, err
	}
	if err = e.connectHost(); err == nil {
		err = e.inside(e.connectInside)
	}
	if err != nil {
		e.Close()
		return nil, fmt.Errorf("attach a test interface at %s: %w", addr, err)
	}
	return e, nil
}

// Close removes the endpoint.
func (e *Endpoint) Close() {
	// The kernel would remove the interfaces together with the namespace, but only after a delay.
	if link, err := netlink.LinkByName(e.iface); err == nil {
		_ = netlink.LinkDel(link)
	}
	_ = e.ns.Close()
}

func (e *Endpoint) connectHost() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = e.iface, hostMAC
	link := &netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerHardwareAddr: ownMAC, PeerNamespace: netlink.NsFd(e.ns)}
	if err := netlink.LinkAdd(link); err != nil {
		return err
	}
	err := errors.Join(
		netkit.TuneIPv6(e.iface, false),
		netkit.Sysctl("1", "net", "ipv4", "conf", e.iface, "forwarding"),
		netkit.Sysctl("2", "net", "ipv4", "conf", e.iface, "rp_filter"),
	)
	if err != nil {
		return err
	}
	return connect(link, e.Addr, ownMAC)
}

func (e *Endpoint) connectInside() error {
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: netkit.Host(e.Addr)}); err != nil {
		return err
	}
	if err := connect(link, netkit.Gateway, hostMAC); err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: netkit.Gateway.AsSlice()})
}

// connect brings up one side of the veth pair, and adds a route and a neighbor entry for the other side.
func connect(link netlink.Link, other netip.Addr, mac net.HardwareAddr) error {
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	index := link.Attrs().Index
	if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: index, IP: other.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT}); err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: index, Dst: netkit.Host(other), Scope: netlink.SCOPE_LINK})
}

// inside calls f in the endpoint's network namespace. Sockets that f opens stay in that namespace.
func (e *Endpoint) inside(f func() error) error {
	return netkit.OnOwnThread(func() error {
		if err := netns.Set(e.ns); err != nil {
			return err
		}
		return f()
	})
}
