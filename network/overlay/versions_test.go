//go:build linux

package overlay

import (
	"net/netip"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// mixed returns the state of a node that has both an IPv4 and an IPv6 address.
func mixed(peers ...string) *api.NodeState {
	s := many("192.0.2.1", peers...)
	s.Node.Second.DataPath = netip.MustParseAddr("2001:db8::1")
	return s
}

// withLAN gives the test host the IPv4 and IPv6 addresses of the dual-stack test node.
func withLAN(t *testing.T) {
	run(t, `ip link add lan type veth peer name lanp; ip link set lan up; ip link set lanp up
		ip addr add 192.0.2.1/24 dev lan; ip addr add 2001:db8::1/64 dev lan nodad`)
	t.Cleanup(func() { run(t, "ip link del lan") })
}

// TestJoinedAgainWithOtherIPv6 covers a host that rejoined the cluster with a different IPv6 address. The
// host is listed twice with the same IPv4 address, and therefore with the same MAC address. The tunnel can
// map that MAC address to only one IPv6 address.
func TestJoinedAgainWithOtherIPv6(t *testing.T) {
	for up, down := range map[string]string{"2001:db8::2": "2001:db8::3", "2001:db8::3": "2001:db8::2"} {
		s := many("2001:db8::1", "192.0.2.2", "192.0.2.2")
		for id, second := range map[string]string{"peer0": up, "peer1": down} {
			p := s.Peers[id]
			p.Second.DataPath, p.Down = netip.MustParseAddr(second), second == down
			s.Peers[id] = p
		}
		got := Compile(s).Tunnel
		if len(got.Peers) != 1 || got.Peers[0].Addr.String() != up || len(got.Remotes) != 1 || got.Remotes[0].Addr.String() != "10.1.0.10" {
			t.Errorf("the node at %s is up: got %+v", up, got)
		}
	}
}

// TestNoTunnelWithoutFirewall checks that a tunnel is not created if its firewall rules cannot be installed,
// because only the firewall keeps hosts outside the cluster from sending into the tunnel.
func TestNoTunnelWithoutFirewall(t *testing.T) {
	withLAN(t)
	for name, tc := range map[string]struct {
		state           *api.NodeState
		without, withIt int // expected number of tunnels without and with the IPv6 firewall
	}{
		"both versions": {mixed("192.0.2.2", "2001:db8::3"), 1, 2},
		"IPv6 alone":    {many("2001:db8::1", "2001:db8::3"), 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			o := New(zaptest.NewLogger(t))
			t.Cleanup(func() { _ = o.Clear(ctx) })
			tunnels := func() int { return strings.Count(run(t, "ip -o link show type vxlan"), "\n") }
			works := o.six.table
			// the kernel rejects a table name that is this long
			o.six.table = netkit.NewTable(netkit.IPv6, strings.Repeat("x", 300), o.log)
			if err := o.Set(ctx, tc.state); err == nil || tunnels() != tc.without {
				t.Errorf("without the firewall for IPv6: %d tunnels, %v", tunnels(), err)
			}
			o.six.table = works
			if err := o.Set(ctx, tc.state); err != nil || tunnels() != tc.withIt {
				t.Errorf("with it: %d tunnels, %v", tunnels(), err)
			}
		})
	}
}

// TestSecondTunnelTooSmallForIPv6 covers a second tunnel whose MTU is too small for IPv6. The routing mesh
// must not send IPv6 clients to tasks for which there is no IPv6 route.
func TestSecondTunnelTooSmallForIPv6(t *testing.T) {
	withLAN(t)
	run(t, "ip link set lan mtu 1340")
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	for _, tc := range []struct {
		peers   []string
		carries bool
	}{
		{[]string{"192.0.2.2", "2001:db8::3"}, false},
		{[]string{"2001:db8::3"}, false},
		{[]string{"192.0.2.2"}, true},
	} {
		if err := o.Set(ctx, mixed(tc.peers...)); err != nil {
			t.Fatal(err)
		}
		if got := netkit.CarriesIPv6(false); got != tc.carries {
			t.Errorf("%s: carries IPv6: %t", tc.peers, got)
		}
	}
}
