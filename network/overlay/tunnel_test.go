//go:build linux

package overlay

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// many returns the state of a node whose peers have the given IP addresses. Each peer has one task.
func many(self string, peers ...string) *api.NodeState {
	s := state(network("a", false, "10.1.0.0/24"), network("b", true, "10.2.0.0/16"))
	s.Node = &api.Node{Meta: api.Meta{ID: "self"}, DataPath: self}
	s.DataPathPort = 4790
	s.Peers, s.Remotes = map[string]api.Peer{}, map[string]*api.Remote{}
	for i, p := range peers {
		id := fmt.Sprint("peer", i)
		addr, _ := netip.ParseAddr(p)
		s.Peers[id] = api.Peer{NodeID: id, DataPath: addr}
		s.Remotes[id] = &api.Remote{TaskID: id, NodeID: id, Networks: []api.Attachment{
			{NetworkID: "a", Addr: netip.MustParsePrefix(fmt.Sprintf("10.1.%d.%d/24", i/200, 10+i%200))},
			{NetworkID: "elsewhere", Addr: netip.MustParsePrefix(fmt.Sprintf("10.9.%d.%d/24", i/200, 10+i%200))},
		}}
	}
	return s
}

// dual enables IPv6 for all networks and tasks in a node state.
func dual(s *api.NodeState) *api.NodeState {
	for _, n := range s.Networks {
		n.IPv6 = netip.MustParsePrefix("fd00::/96")
	}
	for _, r := range s.Remotes {
		for i := range r.Networks {
			r.Networks[i].Dual = true
		}
	}
	return s
}

func TestCompileTunnel(t *testing.T) {
	for name, tc := range map[string]struct {
		state          *api.NodeState
		peers, remotes int
	}{
		"two":                      {many("192.0.2.1", "192.0.2.2", "192.0.2.3"), 2, 2},
		"alone":                    {many("192.0.2.1"), 0, 0},
		"own address unknown":      {many("", "192.0.2.2"), 0, 0},
		"peer's address unknown":   {many("192.0.2.1", "", "192.0.2.3"), 1, 1},
		"peer with our address":    {many("192.0.2.1", "192.0.2.1"), 0, 0},
		"one that left and anew":   {many("192.0.2.1", "192.0.2.2", "192.0.2.2"), 1, 2},
		"address of no tunnel":     {many("192.0.2.1", "127.0.0.1", "0.0.0.0", "fd00::1"), 0, 0},
		"our address is no tunnel": {many("127.0.0.1", "192.0.2.2"), 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			got := Compile(tc.state).Tunnel
			if len(got.Peers) != tc.peers || len(got.Remotes) != tc.remotes {
				t.Errorf("got %+v", got)
			}
		})
	}
}

// TestMarks checks that each of many peers gets a unique firewall mark within MarkMask, and that a peer's
// mark does not depend on the other peers.
func TestMarks(t *testing.T) {
	var addrs []string
	for i := range 2000 {
		addrs = append(addrs, fmt.Sprintf("198.51.%d.%d", 100+i/250, 1+i%250))
	}
	seen, moved := map[uint32]bool{}, 0
	for _, p := range Compile(many("192.0.2.1", addrs...)).Tunnel.Peers {
		if seen[p.Mark] || p.Mark&^netkit.MarkMask != 0 || p.Mark>>24 == 0 {
			t.Fatalf("%s: mark %#x", p.Addr, p.Mark)
		}
		seen[p.Mark] = true
		if Compile(many("192.0.2.1", p.Addr.String())).Tunnel.Peers[0].Mark != p.Mark {
			moved++
		}
	}
	if moved > 5 {
		t.Errorf("%d marks depend on who else there is", moved)
	}
}

// changingDetails matches interface indexes, lifetimes of IP addresses, and forwarding entries for multicast.
var changingDetails = regexp.MustCompile(`(?m)^[0-9]+: |valid_lft .*|^(33:33|01:00:5e):.*`)

// ways returns all kernel state that makes up the tunnel, sorted and without counters.
func ways(t testing.TB) string {
	t.Helper()
	// Tests call this function very often, so it starts no processes to filter or sort.
	out := run(t, `ip rule; ip -6 rule; ip -d -o link show type vxlan; bridge fdb show; ip neigh show nud permanent
		ip -6 addr show dev lo scope global
		cd /proc/sys/net; grep -sH . ipv6/conf/all/forwarding ipv4/conf/shoal0/route_localnet ipv4/conf/shoal0/src_valid_mark ipv4/conf/shoal0/forwarding || true`)
	lines := strings.Split(changingDetails.ReplaceAllString(out, ""), "\n")
	lines = slices.DeleteFunc(lines, func(l string) bool { return l == "" })
	slices.Sort(lines)
	return kernel(t) + "\n" + strings.Join(lines, "\n")
}

// TestTunnelConverges checks that the tunnel converges to the desired kernel state from states left behind by
// other tools and crashed daemons.
func TestTunnelConverges(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes to damage and list the kernel state")
	}
	run(t, "ip link add lan type veth peer name lanp; for i in lan lanp; do echo 1 > /proc/sys/net/ipv6/conf/$i/disable_ipv6; done; ip link set lan up; ip link set lanp up; ip addr add 192.0.2.1/24 dev lan")
	t.Cleanup(func() { run(t, "ip link del lan") })
	o := New(zaptest.NewLogger(t))
	if err := o.Set(ctx, many("192.0.2.1")); err != nil {
		t.Fatal(err)
	}
	alone := ways(t)
	if strings.Contains(alone, netkit.Tunnel+" ") || strings.Contains(alone, "fwmark") {
		t.Errorf("a node without peers has a tunnel:\n%s", alone)
	}
	if strings.Contains(alone, "ip6 shoal") || strings.Contains(alone, "fd53:") {
		t.Errorf("a node without IPv6 networks has rules for them:\n%s", alone)
	}
	// these settings remain after the cleanup, so include them in the baseline
	run(t, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding; ip6tables -P FORWARD ACCEPT; ip6tables -P INPUT ACCEPT")
	alone = ways(t)
	s := dual(many("192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"))
	if err := o.Set(ctx, s); err != nil {
		t.Fatal(err)
	}
	want := ways(t)
	for _, must := range []string{
		"10.1.0.11 via 192.0.2.3 dev shoal0 proto 83 metric 1 onlink", "default via 192.0.2.2 dev shoal0", "id 4096 local 192.0.2.1",
		"dstport 4790", "nolearning", "mtu 1450", "192.0.2.4 dev shoal0 lladdr 02:73:c0:00:02:04 PERMANENT", "-A FORWARD -i shoal0",
		"02:73:c0:00:02:04 dev shoal0 dst 192.0.2.4 self permanent",
		"fd00::a01:b via fe80::c000:203 dev shoal0 proto 83 metric 2", "default via fe80::c000:202 dev shoal0", "fe80::c000:204 dev shoal0 lladdr 02:73:c0:00:02:04 PERMANENT",
		"local fd00::a02:0/112 dev lo proto 83", "local ::1 dev shoal0", "table ip6 shoal_zones", "inet6 fd53:686f:616c::1/128",
	} {
		if !strings.Contains(want, must) {
			t.Errorf("no %q in:\n%s", must, want)
		}
	}
	mark := fmt.Sprintf("%#x", Compile(s).Tunnel.Peers[0].Mark)
	// Differences does not report these cases, because it lists only missing kernel state and not extra state.
	unseen := map[string]bool{
		"forwarded twice": true, "forwarded by default": true, "neighbor more": true, "route of a dead task": true,
		"a rule twice": true, "sysctls": true, "closed to the tunnel": true, "no gateway": true,
	}
	for name, command := range map[string]string{
		"device gone":              "ip link del shoal0",
		"device down":              "ip link set shoal0 down",
		"another's device":         "ip link del shoal0; ip link add shoal0 type veth peer name other",
		"device of another number": "ip link del shoal0; ip link add shoal0 type vxlan id 7 dstport 4790 local 192.0.2.1 nolearning",
		"learning":                 "ip link del shoal0; ip link add shoal0 type vxlan id 4096 dstport 4790 local 192.0.2.1",
		"MTU":                      "ip link set shoal0 mtu 1000",
		"MAC":                      "ip link set shoal0 address 02:00:00:00:00:09",
		"forwarding entry gone":    "bridge fdb del 02:73:c0:00:02:04 dev shoal0 dst 192.0.2.4 self",
		"forwarded elsewhere":      "bridge fdb replace 02:73:c0:00:02:04 dev shoal0 dst 192.0.2.66 self",
		"forwarded twice":          "bridge fdb append 02:73:c0:00:02:04 dev shoal0 dst 192.0.2.66 self",
		"forwarded by default":     "bridge fdb append 00:00:00:00:00:00 dev shoal0 dst 192.0.2.66 self",
		"neighbor gone":            "ip neigh del 192.0.2.3 dev shoal0",
		"neighbor of another MAC":  "ip neigh replace 192.0.2.3 lladdr 02:00:00:00:00:09 dev shoal0 nud permanent",
		"neighbor more":            "ip neigh replace 192.0.2.77 lladdr 02:00:00:00:00:09 dev shoal0 nud permanent",
		"route gone":               "ip route del 10.1.0.11",
		"route to another node":    "ip route replace 10.1.0.11 via 192.0.2.4 dev shoal0 onlink proto 83 metric 1",
		"route of a dead task":     "ip route replace 10.1.0.99 via 192.0.2.4 dev shoal0 onlink proto 83 metric 1",
		"way back gone":            "ip route flush table $((" + mark + "))",
		"way back to another":      "ip route replace default via 192.0.2.4 dev shoal0 onlink proto 83 table $((" + mark + "))",
		"rules gone":               "while ip rule del protocol 83; do :; done",
		"a rule twice":             "ip rule add pref 8302 fwmark 1/1 table 77 protocol 83",
		"rule to another table":    "ip rule del fwmark " + mark + "/0x7f003fff; ip rule add pref 8302 fwmark " + mark + "/0x7f003fff table 77 protocol 83",
		"sysctls":                  "for k in route_localnet src_valid_mark; do echo 0 > /proc/sys/net/ipv4/conf/shoal0/$k; done",
		"firewall gone":            "nft delete table ip shoal_overlay",
		"a peer's mark gone":       "nft flush map ip shoal_overlay entries",
		"a stranger let in":        "nft add element ip shoal_overlay ends { 192.0.2.66 }",
		"closed to the tunnel":     "iptables -D FORWARD -i shoal0 -m comment --comment '" + comment + "' -j ACCEPT",
		"IPv6 off":                 "echo 1 > /proc/sys/net/ipv6/conf/shoal0/disable_ipv6",
		"IPv6 elsewhere":           "ip -6 route replace fd00::a01:b via fe80::c000:204 dev shoal0 proto 83 metric 2; ip -6 neigh del fe80::c000:203 dev shoal0",
		"IPv6 gone":                "ip -6 route del local fd00::a02:0/112 dev lo table main; while ip -6 rule del protocol 83; do :; done",
		"IPv6 firewall gone":       "nft delete table ip6 shoal_overlay; nft flush map ip6 shoal_zones zones; ip6tables -F FORWARD; ip6tables -F INPUT",
		"no gateway":               "ip -6 addr del fd53:686f:616c::1/128 dev lo",
	} {
		t.Run(name, func(t *testing.T) {
			if found, err := o.Differences(); err != nil || len(found) > 0 {
				t.Errorf("differences where there are none: %v, %v", found, err)
			}
			run(t, command)
			if found, err := o.Differences(); err != nil || (len(found) > 0) == unseen[name] {
				t.Errorf("found %v, %v", found, err)
			}
			o.reconcile(ctx, true)
			if diff := cmp.Diff(want, ways(t)); diff != "" {
				t.Errorf("after reconciling:\n%s", diff)
			}
			run(t, command)
			if err := New(zaptest.NewLogger(t)).Set(ctx, s); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, ways(t)); diff != "" {
				t.Errorf("after a new daemon's start:\n%s", diff)
			}
		})
	}
	for name, between := range map[string]*api.NodeState{
		"peers": many("192.0.2.1", "192.0.2.3"), "addresses": many("192.0.2.1", "192.0.2.9", "192.0.2.3", "192.0.2.2"),
		"self": many("192.0.2.99", "192.0.2.1", "192.0.2.2"), "nobody": many("192.0.2.1"),
	} {
		for _, next := range []*api.NodeState{between, s} {
			if err := o.Set(ctx, next); err != nil {
				t.Fatal(err)
			}
		}
		if diff := cmp.Diff(want, ways(t)); diff != "" {
			t.Errorf("%s changed, there and back:\n%s", name, diff)
		}
	}
	if err := o.Set(ctx, many("192.0.2.1")); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(alone, ways(t)); diff != "" {
		t.Errorf("alone again:\n%s", diff)
	}
	if err := o.Set(ctx, s); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := o.Clear(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if left := ways(t); strings.Contains(left, "shoal") || strings.Contains(left, "proto 83") || strings.Contains(left, "8302") {
		t.Errorf("left behind:\n%s", left)
	}
}

// TestPathMTU checks that the tunnel's MTU is adjusted to the MTU of the route to the peers.
func TestPathMTU(t *testing.T) {
	run(t, "ip link add lan mtu 9000 type veth peer name lanp mtu 9000; for i in lan lanp; do echo 1 > /proc/sys/net/ipv6/conf/$i/disable_ipv6; done; ip link set lan up; ip link set lanp up; ip addr add 192.0.2.1/24 dev lan")
	t.Cleanup(func() { run(t, "ip link del lan") })
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	for _, tc := range []struct {
		change string
		mtu    int
	}{
		{"true", 8950},
		{"ip route add 192.0.2.3 dev lan mtu 1400", 1350},
		{"ip route del 192.0.2.3; ip link set lan mtu 1500", 1450},
	} {
		run(t, tc.change)
		if err := o.Set(ctx, many("192.0.2.1", "192.0.2.2", "192.0.2.3")); err != nil {
			t.Fatal(err)
		}
		o.reconcile(ctx, true)
		if got, err := netkit.ContainerMTU(false); err != nil || got != tc.mtu {
			t.Errorf("%s: MTU %d, %v; want %d", tc.change, got, err, tc.mtu)
		}
	}
}

// TestTunnelComesBack checks that a deleted tunnel device is restored before the next periodic check.
func TestTunnelComesBack(t *testing.T) {
	run(t, "ip link add lan type veth peer name lanp; for i in lan lanp; do echo 1 > /proc/sys/net/ipv6/conf/$i/disable_ipv6; done; ip link set lan up; ip link set lanp up; ip addr add 192.0.2.1/24 dev lan")
	t.Cleanup(func() { run(t, "ip link del lan") })
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	if err := o.Set(ctx, many("192.0.2.1", "192.0.2.2", "192.0.2.3")); err != nil {
		t.Fatal(err)
	}
	want := ways(t)
	running, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- o.Run(running) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	for _, loss := range []string{"ip link del shoal0", "ip link set shoal0 down", "while ip rule del protocol 83; do :; done"} {
		run(t, loss)
		deadline := time.Now().Add(verifyEvery * 2 / 3)
		for ways(t) != want {
			if time.Now().After(deadline) {
				t.Fatalf("after %s:\n%s", loss, cmp.Diff(want, ways(t)))
			}
		}
	}
}
