package plugin

import (
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// ownMetric is the metric of the IPv6 route to a local container. It is the best possible metric, because the
// kernel treats 0 as 1024.
const ownMetric = 1

// connectIPv6 adds the IPv6 gateway address and the route to the container to the host side of a veth pair.
func connectIPv6(link netlink.Link, e Endpoint) error {
	name := link.Attrs().Name
	if err := netkit.AddGateway6(link); err != nil {
		return err
	}
	mac, err := net.ParseMAC(e.MAC)
	if err != nil {
		return fmt.Errorf("interface %s: %w", name, err)
	}
	hop := e.nextHop6()
	for _, n := range []*netlink.Neigh{
		{State: netlink.NUD_PERMANENT, IP: e.IPv6.AsSlice(), HardwareAddr: mac},
		{Flags: netlink.NTF_PROXY, IP: hop.AsSlice()},
	} {
		n.LinkIndex, n.Family = link.Attrs().Index, unix.AF_INET6
		if err := netlink.NeighSet(n); err != nil {
			return fmt.Errorf("neighbor %s on %s: %w", n.IP, name, err)
		}
	}
	for _, r := range []netlink.Route{
		netkit.LocalhostRoute6(link.Attrs().Index),
		{LinkIndex: link.Attrs().Index, Dst: netkit.Host(e.IPv6), Protocol: netkit.RouteProtocol, Priority: ownMetric},
	} {
		if err := netlink.RouteReplace(&r); err != nil {
			return fmt.Errorf("route %s to %s: %w", r.Dst, name, err)
		}
	}
	return nil
}

// restoreNextHop adds an interface's NDP proxy entry again when the container side of the veth pair comes up.
// Older kernels, such as 5.10, remove proxy entries when they detect that an interface has no carrier, which
// can happen while the engine is still setting up the container. The container would then be unable to send
// IPv6 packets until the next repair.
func restoreNextHop(linkIndex int, e Endpoint) error {
	if !e.IPv6.IsValid() {
		return nil
	}
	return netlink.NeighSet(&netlink.Neigh{LinkIndex: linkIndex, Family: unix.AF_INET6, Flags: netlink.NTF_PROXY, IP: e.nextHop6().AsSlice()})
}

// tuneIPv6 sets the IPv6 sysctls on the host side of a container's interface.
func tuneIPv6(name string, on bool) error {
	if err := netkit.TuneIPv6(name, on); err != nil || !on {
		return err
	}
	// The host answers neighbor discovery for the container's next hop.
	return errors.Join(
		netkit.Sysctl("1", "net", "ipv6", "conf", name, "proxy_ndp"),
		netkit.Sysctl("0", "net", "ipv6", "neigh", name, "proxy_delay"),
	)
}
