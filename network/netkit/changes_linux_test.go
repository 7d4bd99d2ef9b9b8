package netkit_test

import (
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestChanges(t *testing.T) { nettest.Parallel(t, testChanges) }

func testChanges(t *testing.T) {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	gateway := &netlink.Addr{IPNet: netkit.Host(netkit.Gateway6), Flags: unix.IFA_F_NODAD}
	changes := netkit.WatchChanges(time.Hour)
	defer changes.Close()
	expect := func(what string, err error, want bool) {
		t.Helper()
		if got := changes.Due(); err != nil || got != want {
			t.Fatalf("%s: due is %t, want %t; error: %v", what, got, want, err)
		}
	}
	expect("first check", nil, true)
	expect("no change", nil, false)
	expect("new route", netkit.EnsureGateway(), true)
	expect("same route", netkit.EnsureGateway(), false)
	expect("removed route", netkit.RemoveGateway(), true)
	expect("new address", netlink.AddrAdd(lo, gateway), true)
	expect("removed address", netlink.AddrDel(lo, gateway), true)
	route := netkit.LocalhostRoute6(lo.Attrs().Index)
	expect("new IPv6 route", netlink.RouteReplace(&route), true)
	expect("same IPv6 route", netlink.RouteReplace(&route), false)
	route.Protocol = unix.RTPROT_STATIC
	expect("IPv6 route replaced by another program", netlink.RouteReplace(&route), true)
	changes.Close()
	expect("no subscription", nil, true)
}
