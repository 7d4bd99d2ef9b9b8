//go:build linux

package netkit_test

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// track adds a conntrack entry for a connection whose destination was rewritten (DNAT).
func track(t testing.TB, proto byte, from, to, answers string, port uint16) {
	t.Helper()
	family := netkit.FamilyOf(netip.MustParseAddr(from))
	ip := func(s string) net.IP { return netip.MustParseAddr(s).AsSlice() }
	f := &netlink.ConntrackFlow{FamilyType: uint8(family), TimeOut: 600}
	if proto == unix.IPPROTO_TCP {
		f.ProtoInfo = &netlink.ProtoInfoTCP{State: 3}
	}
	f.Forward = netlink.IPTuple{SrcIP: ip(from), DstIP: ip(to), SrcPort: 4000, DstPort: port, Protocol: proto}
	f.Reverse = netlink.IPTuple{SrcIP: ip(answers), DstIP: ip(from), SrcPort: port, DstPort: 4000, Protocol: proto}
	if err := netlink.ConntrackCreate(netlink.ConntrackTable, netlink.InetFamily(family), f); err != nil {
		t.Fatal(err)
	}
}

// TestConntrack checks that the kernel lists the conntrack entries that a filter selects, and that matching
// entries are deleted.
func TestConntrack(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	for _, f := range []netkit.Family{netkit.IPv4, netkit.IPv6} {
		t.Run(f.String(), func(t *testing.T) { testConntrack(t, f) })
	}
}

func testConntrack(t *testing.T, family netkit.Family) {
	// ip returns the given IPv4 address, or a similar-looking IPv6 address when testing IPv6.
	ip := func(s string) string {
		if family == netkit.IPv6 {
			return "2001:db8::" + strings.ReplaceAll(s, ".", ":")
		}
		return s
	}
	track(t, unix.IPPROTO_TCP, ip("192.0.2.1"), ip("192.0.2.9"), ip("10.0.0.1"), 80)
	track(t, unix.IPPROTO_TCP, ip("192.0.2.2"), ip("192.0.2.9"), ip("10.0.0.2"), 80)
	track(t, unix.IPPROTO_UDP, ip("192.0.2.1"), ip("192.0.2.9"), ip("10.0.0.2"), 53)
	track(t, unix.IPPROTO_UDP, ip("192.0.2.2"), ip("192.0.2.9"), ip("10.0.0.1"), 54)
	t.Cleanup(func() { _ = netlink.ConntrackTableFlush(netlink.ConntrackTable) })
	c, err := netkit.OpenConntrack()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if n := netkit.Tracked(); n != 4 {
		t.Errorf("%d connections are tracked", n)
	}
	var all []string
	if err := family.Flows(func(f netkit.Flow) { all = append(all, f.From.String()+" "+f.Answers.String()) }); err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	if want := []string{ip("192.0.2.1") + " " + ip("10.0.0.1"), ip("192.0.2.1") + " " + ip("10.0.0.2"), ip("192.0.2.2") + " " + ip("10.0.0.1"), ip("192.0.2.2") + " " + ip("10.0.0.2")}; !slices.Equal(all, want) {
		t.Errorf("all connections are %q, want %q", all, want)
	}
	both := 0
	if err := netkit.AllFlows(func(netkit.Flow) { both++ }); err != nil || both != len(all) {
		t.Errorf("the listing of both IP versions has %d connections, want %d; error: %v", both, len(all), err)
	}
	list := func(f netkit.FlowFilter) (out []string) {
		t.Helper()
		if err := c.Delete([]netkit.FlowFilter{f}, func(f netkit.Flow) bool {
			if f.To != netip.MustParseAddr(ip("192.0.2.9")) || f.Asker != f.From || (f.State == 3) != (f.Proto == unix.IPPROTO_TCP) {
				t.Errorf("%+v", f)
			}
			out = append(out, f.From.String()+" "+f.Answers.String())
			return false
		}); err != nil {
			t.Fatal(err)
		}
		slices.Sort(out)
		return out
	}
	one, two := netip.MustParseAddr(ip("10.0.0.1")), netip.MustParseAddr(ip("10.0.0.2"))
	for _, tc := range []struct {
		filter netkit.FlowFilter
		want   []string
	}{
		{netkit.FlowFilter{Family: family}, []string{ip("192.0.2.1") + " " + ip("10.0.0.1"), ip("192.0.2.1") + " " + ip("10.0.0.2"), ip("192.0.2.2") + " " + ip("10.0.0.1"), ip("192.0.2.2") + " " + ip("10.0.0.2")}},
		{netkit.FlowFilter{Family: family, Answers: one}, []string{ip("192.0.2.1") + " " + ip("10.0.0.1"), ip("192.0.2.2") + " " + ip("10.0.0.1")}},
		{netkit.FlowFilter{Family: family, From: netip.MustParseAddr(ip("192.0.2.2"))}, []string{ip("192.0.2.2") + " " + ip("10.0.0.1"), ip("192.0.2.2") + " " + ip("10.0.0.2")}},
		{netkit.FlowFilter{Family: family, From: netip.MustParseAddr(ip("192.0.2.2")), Answers: two}, []string{ip("192.0.2.2") + " " + ip("10.0.0.2")}},
		{netkit.FlowFilter{Family: family, Proto: unix.IPPROTO_UDP}, []string{ip("192.0.2.1") + " " + ip("10.0.0.2"), ip("192.0.2.2") + " " + ip("10.0.0.1")}},
		{netkit.FlowFilter{Family: family, Proto: unix.IPPROTO_UDP, Port: 53}, []string{ip("192.0.2.1") + " " + ip("10.0.0.2")}},
		{netkit.FlowFilter{Family: family, Answers: netip.MustParseAddr(ip("10.0.0.3"))}, nil},
	} {
		if family == netkit.IPv6 && (tc.filter.From.IsValid() || tc.filter.Answers.IsValid()) {
			tc.want = all
		}
		if diff := cmp.Diff(tc.want, list(tc.filter)); diff != "" {
			t.Errorf("%+v: %s", tc.filter, diff)
		}
	}
	if err := c.Delete([]netkit.FlowFilter{{Family: family, Answers: one}, {Family: family, Answers: one}}, func(f netkit.Flow) bool {
		return f.Proto == unix.IPPROTO_UDP && f.Answers == one
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{ip("192.0.2.1") + " " + ip("10.0.0.1"), ip("192.0.2.1") + " " + ip("10.0.0.2"), ip("192.0.2.2") + " " + ip("10.0.0.2")}, list(netkit.FlowFilter{Family: family})); diff != "" {
		t.Error(diff)
	}
}
