package floating

import (
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// TestPrefixOf checks that the host-side interfaces of containers, which all have the gateway's IP address,
// are ignored.
func TestPrefixOf(t *testing.T) {
	for text, want := range map[string]bool{
		"192.0.2.1/24": true, "2001:db8::1/64": true, netkit.Gateway6.String() + "/128": false, "fe80::1/64": false, "127.0.0.1/8": false,
	} {
		a, err := netlink.ParseAddr(text)
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := prefixOf(*a); ok != want {
			t.Errorf("%s counts: %t, want %t", text, ok, want)
		}
	}
}
