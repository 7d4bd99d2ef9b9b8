//go:build linux

package netkit_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestAdvertisements checks that a host keeps the IPv6 addresses and routes from router advertisements when
// it enables forwarding, that they are renewed, and that interfaces added later also accept router
// advertisements. Router advertisements from containers must be ignored.
func TestAdvertisements(t *testing.T) {
	host, router := nettest.NewNS(t), nettest.NewNS(t)
	plug := func(name string, prepare func() error) {
		veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: name + "p"}
		veth.Name = name
		host.Must(func() error { return errors.Join(netlink.LinkAdd(veth), prepare(), netlink.LinkSetUp(veth)) })
		router.TakeFrom(host, veth.PeerName, name, netip.MustParsePrefix("fe80::1/64"))
	}
	nothing := func() error { return nil }
	check := func(name string, want learned) {
		t.Helper()
		if got := learnedOn(host, name); got != want {
			t.Fatalf("%s has %+v, want %+v", name, got, want)
		}
	}
	advertise := func(name string, subnet byte, hours int) {
		t.Helper()
		want := learned{stable: true, temporary: true, route: true, hours: hours}
		for end := time.Now().Add(10 * time.Second); learnedOn(host, name) != want && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			_ = router.Do(func() error { return sendAdvertisement(name, subnet, hours) }) // Sending fails until the link is up.
		}
		check(name, want)
	}
	host.Must(func() error { return netkit.Sysctl("2", "net", "ipv6", "conf", "default", "use_tempaddr") })
	plug("eth0", nothing)
	advertise("eth0", 1, 3)

	host.Must(netkit.ForwardIPv6)
	check("eth0", learned{stable: true, temporary: true, route: true, hours: 3})
	advertise("eth0", 1, 4)

	plug("shl0", func() error { return netkit.TuneIPv6("shl0", true) })
	plug("eth1", nothing)
	advertise("eth1", 2, 3)
	router.Must(func() error { return sendAdvertisement("shl0", 3, 3) })
	// After this later advertisement has been processed, the kernel has also seen the container's advertisement.
	advertise("eth1", 2, 4)
	check("shl0", learned{})
}

// learned is the configuration that an interface has received from router advertisements.
type learned struct {
	stable, temporary, route bool
	hours                    int // lifetime of the stable IPv6 address in hours, rounded up
}

func learnedOn(host *nettest.NS, name string) (l learned) {
	host.Must(func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		addrs, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_V6) })
		if err != nil {
			return err
		}
		for _, a := range addrs {
			if netkit.Temporary(a) {
				l.temporary = true
			} else if a.IP.IsGlobalUnicast() {
				l.stable, l.hours = true, (a.ValidLft+3599)/3600
			}
		}
		routes, err := netkit.Dump(func() ([]netlink.Route, error) { return netlink.RouteList(link, netlink.FAMILY_V6) })
		l.route = slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Gw != nil })
		return err
	})
	return l
}

// sendAdvertisement sends a router advertisement that announces a default router and the prefix
// 2001:db8:SUBNET::/64 (RFC 4861, 4.2 and 4.6.2).
func sendAdvertisement(name string, subnet byte, hours int) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const advertisement, prefixOption, onLinkAndAutonomous = 134, 3, 0xc0
	b := make([]byte, 16, 48)
	b[0] = advertisement
	binary.BigEndian.PutUint16(b[6:], 1800) // lifetime of the default route, in seconds
	b = append(b, prefixOption, 4, 64, onLinkAndAutonomous)
	for _, field := range []int{hours * 3600, hours * 3600, 0} { // valid lifetime, preferred lifetime and a reserved field
		b = binary.BigEndian.AppendUint32(b, uint32(field))
	}
	b = append(b, netip.MustParseAddr(fmt.Sprintf("2001:db8:%d::", subnet)).AsSlice()...)
	return errors.Join(
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255),
		unix.Sendto(fd, b, 0, &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(link.Attrs().Index)}),
	)
}
