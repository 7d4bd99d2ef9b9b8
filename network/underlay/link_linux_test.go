package underlay

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestNoTemporaryEndpoints checks that temporary IPv6 privacy addresses are not advertised to other nodes.
func TestNoTemporaryEndpoints(t *testing.T) {
	nettest.WithPrivacyAddress(t, netip.MustParsePrefix("2001:db8::2/64")).Must(func() error {
		got, err := localAddrs(2378)
		if want := []netip.AddrPort{netip.MustParseAddrPort("[2001:db8::2]:2378")}; !slices.Equal(got, want) {
			t.Errorf("endpoints are %v, want %v", got, want)
		}
		return err
	})
}
