//go:build linux

package nft

import (
	"os"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// TestHostsTimeouts checks that mesh connections use the host's conntrack timeouts, except after a reset,
// even if the timeouts changed after the table was written.
func TestHostsTimeouts(t *testing.T) { eachFamily(t, testHostsTimeouts) }

func testHostsTimeouts(t *testing.T, f netkit.Family) {
	p := newMeshOf(f, Config{Log: zaptest.NewLogger(t)})
	t.Cleanup(func() { _ = p.Clear(ctx) })
	sysctl := []string{"net", "netfilter", "nf_conntrack_tcp_timeout_established"}
	was, err := os.ReadFile("/proc/sys/" + strings.Join(sysctl, "/"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netkit.Sysctl(strings.TrimSpace(string(was)), sysctl...) })
	for _, seconds := range []string{"4001", "4002"} {
		if err := netkit.Sysctl(seconds, sysctl...); err != nil {
			t.Fatal(err)
		}
		p = newMeshOf(f, Config{Log: zaptest.NewLogger(t)}) // simulates a daemon that starts and finds the existing table
		if err := p.Set(ctx, cluster(2, 3)); err != nil {
			t.Fatal(err)
		}
		if all := list(t); !strings.Contains(all, "established : "+seconds) || !strings.Contains(all, "close : 0") {
			t.Errorf("the host's is %s:\n%s", seconds, all)
		}
	}
}
