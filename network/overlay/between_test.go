//go:build linux

package overlay

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestBetweenNodes checks that containers on two hosts can reach each other over both IPv4 and IPv6,
// regardless of which IP version the tunnel uses.
func TestBetweenNodes(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	for outer, hosts := range map[netkit.Family][2]string{netkit.IPv4: {"192.0.2.1", "192.0.2.2"}, netkit.IPv6: {"2001:db8::1", "2001:db8::2"}} {
		t.Run("over "+outer.String(), func(t *testing.T) {
			nettest.Switch(t, "lan")
			var containers [2]*nettest.NS
			for i, self := range hosts {
				host := nettest.NewNS(t)
				host.Plug("lan", fmt.Sprint("cable", i), netip.PrefixFrom(netip.MustParseAddr(self), 24), 1500)
				containers[i] = nettest.NewNS(t)
				host.Must(func() error {
					run(t, fmt.Sprintf(`ip link add shlc type veth peer name peer; ip link set shlc up
						echo 1 > /proc/sys/net/ipv4/conf/shlc/proxy_arp; echo 0 > /proc/sys/net/ipv4/neigh/shlc/proxy_delay
						ip route add 10.1.0.%d dev shlc proto 83
						ip -6 addr add fe80::1/64 dev shlc nodad; ip -6 route add fd00::a01:%[1]d dev shlc proto 83 metric 1`, i+1))
					return nil
				})
				containers[i].TakeFrom(host, "peer", "eth0", netip.MustParsePrefix(fmt.Sprintf("10.1.0.%d/24", i+1)))
				containers[i].Must(func() error {
					run(t, fmt.Sprintf("ip -6 addr add fd00::a01:%d/128 dev eth0 nodad; ip -6 route add default via fe80::1 dev eth0", i+1))
					return nil
				})
				s := many(self, hosts[1-i])
				s.Remotes["peer0"].Networks = []api.Attachment{{NetworkID: "a", Addr: netip.MustParsePrefix(fmt.Sprintf("10.1.0.%d/24", 2-i))}}
				o := New(zaptest.NewLogger(t))
				host.Must(func() error { return o.Set(ctx, dual(s)) })
				host.Must(func() error {
					if found, err := o.Differences(); err != nil || len(found) > 0 {
						t.Errorf("differences: %v, %v", found, err)
					}
					link, err := netlink.LinkByName(netkit.Tunnel)
					if want := 1500 - map[netkit.Family]int{netkit.IPv4: 50, netkit.IPv6: 70}[outer]; err == nil && link.Attrs().MTU != want {
						t.Errorf("MTU %d, want %d", link.Attrs().MTU, want)
					}
					return err
				})
			}
			var ln net.Listener
			containers[1].Must(func() (err error) { ln, err = net.Listen("tcp", ":80"); return err })
			defer ln.Close()
			for _, to := range []string{"10.1.0.2", "fd00::a01:2"} {
				containers[0].Must(func() error {
					c, err := net.DialTimeout("tcp", net.JoinHostPort(to, "80"), 10*time.Second)
					if err != nil {
						return err
					}
					return c.Close()
				})
			}
		})
	}
}
