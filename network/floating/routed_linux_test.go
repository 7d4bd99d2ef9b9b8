package floating

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// TestRouted checks that a host with a floating IP command accepts floating IPs outside its own subnets, and
// keeps them across a daemon restart.
func TestRouted(t *testing.T) {
	hosts := link(t, 2)
	h, plain := hosts[0], hosts[1]
	h.command = "/bin/true"
	h.run("ip route add default via 192.0.2.254 && ip -6 route add default via 2001:db8::fe")
	h.run("ip link add priv0 type veth peer name other0 && ip link set priv0 up && ip link set other0 up")
	h.run("ip addr add 10.1.0.2/32 dev priv0 && ip route add 10.1.0.0/16 via 10.1.0.1 dev priv0 onlink")
	on := map[netip.Prefix]string{
		netip.MustParsePrefix("203.0.113.10/32"):  "eth0",
		netip.MustParsePrefix("203.0.113.11/24"):  "eth0",
		netip.MustParsePrefix("2001:db8:f::1/64"): "eth0",
		netip.MustParsePrefix("10.1.0.100/32"):    "priv0",
	}
	var all []netip.Prefix
	for a := range on {
		all = append(all, a)
	}
	check := func() {
		t.Helper()
		for a, name := range on {
			eventually(t, a.String()+" is held", func() bool { return h.says(a, "") })
			if !strings.Contains(h.run("ip -o addr show dev "+name), " "+a.Addr().String()+"/") {
				t.Errorf("%s is not on %s", a, name)
			}
		}
	}
	h.start()
	h.want(all...)
	check()
	h.kill()
	h.last = said{}
	h.start()
	check()

	plain.start()
	plain.want(all[0])
	eventually(t, "a host without a command refuses", func() bool { return plain.says(all[0], "no interface that is up has an IP address in subnet") })
}

// TestGateways checks that a host in a WireGuard network reports the gateway router of its private subnet,
// even if it has not sent any traffic to that router yet.
func TestGateways(t *testing.T) {
	hosts := link(t, 2)
	h, router := hosts[0], hosts[1]
	router.run("ip addr add 192.168.1.1/24 dev eth0 && ip link set eth0 address 02:00:00:00:00:01")
	h.run("ip addr add 192.168.1.11/24 dev eth0 && ip route add default via 192.168.1.1")
	var g gateways
	now := time.Now()
	reports := func() (text string) {
		h.ns.Must(func() error {
			here, err := hostAddrs()
			now = now.Add(checkEvery)
			for _, own := range g.describe(here, now) {
				if own.Gateway.IsValid() {
					text += own.Addr.String() + " " + own.Gateway.String() + " " + own.GatewayMAC
				}
			}
			return err
		})
		return text
	}
	if got := reports(); got != "" {
		t.Errorf("outside a WireGuard network: %s", got)
	}
	h.run("ip link add " + netkit.Underlay + " type bridge")
	const want = "192.168.1.11/24 192.168.1.1 02:00:00:00:00:01"
	eventually(t, "the router is resolved", func() bool { return reports() == want })
	router.run("ip link set eth0 down")
	h.run("ip neigh flush dev eth0")
	if got := reports(); got != want {
		t.Errorf("while the router restarts: %q, want %q", got, want)
	}
}
