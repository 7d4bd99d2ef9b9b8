//go:build linux

package overlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestHostOnly checks that a host on which shoal enabled IPv6 forwarding forwards only the traffic of
// containers and Docker networks. A host that was already a router must keep forwarding all traffic.
func TestHostOnly(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	if testing.Short() {
		t.Skip("waits for duplicate address detection, and for connections that must fail")
	}
	for _, router := range []bool{false, true} {
		t.Run(fmt.Sprintf("router %t", router), func(t *testing.T) {
			host := nettest.NewNS(t)
			links := []string{"two", "br-0123456789ab", "docker0", "mine", "one"}
			ends := map[string]*nettest.NS{}
			for i, name := range links {
				host.Must(func() error {
					run(t, fmt.Sprintf("ip link add %s type bridge; ip link add port%d type veth peer name peer; ip link set port%[2]d master %[1]s up; ip link set %[1]s up; ip -6 addr add 2001:db8:%[2]d::1/64 dev %[1]s nodad", name, i))
					return nil
				})
				ends[name] = nettest.NewNS(t)
				ends[name].TakeFrom(host, "peer", "eth0", netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d::2/64", i)), &netlink.Route{Gw: net.ParseIP(fmt.Sprintf("2001:db8:%d::1", i))})
			}
			ends["two"].Listen("[::]:80")
			check := func(when string) {
				t.Helper()
				for _, from := range links {
					if from == "two" {
						continue
					}
					want, patience := router || from != "one", 300*time.Millisecond
					if want {
						patience = 20 * time.Second // the kernel first runs duplicate address detection on link-local addresses
					}
					err := ends[from].Do(func() error {
						c, err := net.DialTimeout("tcp", "[2001:db8::2]:80", patience)
						if err != nil {
							return err
						}
						return c.Close()
					})
					if want != (err == nil) {
						t.Errorf("%s: from %s: %v, want an answer: %t", when, from, err, want)
					}
				}
			}
			start := func() (o *Overlay) {
				t.Helper()
				o = New(zaptest.NewLogger(t))
				o.named = []string{"mine"}
				host.Must(func() error { return o.Set(ctx, dual(state(network("a", false, "10.1.0.0/24")))) })
				return o
			}
			if router {
				host.Must(netkit.ForwardIPv6)
			}
			start()
			check("at first")
			o := start()
			check("after a restart")
			host.Must(func() error {
				run(t, "nft flush ruleset")
				o.reconcile(ctx, false)
				return nil
			})
			check("after the host's firewall was restarted")
			host.Must(func() error { return errors.Join(o.Clear(ctx), o.Clear(ctx)) })
			check("after the node left the cluster")
			start()
			check("after it joined again")

			// If no network of the Docker engine needs IPv6 forwarding, forwarding is turned off when the
			// node leaves the cluster.
			host.Must(func() error {
				run(t, "ip link del br-0123456789ab; ip link del docker0; ip link del mine")
				if err := New(zaptest.NewLogger(t)).Clear(ctx); err != nil {
					return err
				}
				on, err := netkit.ForwardsIPv6()
				if left := run(t, "nft list tables"); on != router || strings.Contains(left, "shoal") {
					t.Errorf("after all: forwarding is %t, and there are %q", on, left)
				}
				return err
			})
		})
	}
}
