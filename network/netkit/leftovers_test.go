//go:build linux

package netkit_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestRemains checks that only the cluster's network interfaces are listed as leftovers, and none of the
// host's own interfaces.
func TestRemains(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	for _, name := range []string{"shl0123456789", netkit.Tunnel, netkit.EncryptedTunnel, netkit.WireGuard, "eth7", "mesh0"} {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = name
		link := &netlink.Bridge{LinkAttrs: attrs}
		if err := netlink.LinkAdd(link); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netlink.LinkDel(link) })
	}
	got, err := netkit.LeftoverInterfaces()
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	if diff := cmp.Diff([]string{"shl0123456789", netkit.Tunnel, netkit.EncryptedTunnel, netkit.WireGuard}, got); diff != "" {
		t.Error(diff)
	}
}
