//go:build linux

package netkit_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestForwardIPv6 checks that after enabling IPv6 forwarding, a host still accepts router advertisements
// where it did before, including on new interfaces.
func TestForwardIPv6(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	set := func(value, iface, key string) error {
		return netkit.Sysctl(value, "net", "ipv6", "conf", iface, key)
	}
	if err := netkit.InNewNetNS(func() error {
		if err := errors.Join(set("1", "default", "accept_ra"), set("0", "lo", "accept_ra"), netkit.ForwardIPv6(), netkit.ForwardIPv6()); err != nil {
			return err
		}
		for path, want := range map[string]string{"all/forwarding": "1", "default/accept_ra": "2", "lo/accept_ra": "0", "default/forwarding": "1"} {
			if got, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + path); err != nil || strings.TrimSpace(string(got)) != want {
				t.Errorf("%s is %s, %v; want %s", path, got, err, want)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
