//go:build linux

package overlay

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// routing simulates the kernel's ordered list of policy routing rules.
type routing []rule

func (l *routing) add(r rule) {
	i := slices.IndexFunc(*l, func(o rule) bool { return o.pref > r.pref })
	if i < 0 {
		i = len(*l)
	}
	*l = slices.Insert(*l, i, r)
}

// table returns the routing table that is selected for a packet with the given mark, and the number of rules
// that the kernel evaluates for the packet.
func (l *routing) table(mark uint32) (table, tried int) {
	for i := 0; i < len(*l); i++ {
		r := (*l)[i]
		tried++
		if r.iif != "" || (r.mark^mark)&r.mask != 0 {
			continue
		}
		if r.table != 0 {
			return r.table, tried
		}
		if at := slices.IndexFunc(*l, func(o rule) bool { return o.pref == r.jump }); at > i {
			i = at - 1
		}
	}
	return 0, tried
}

// TestReplyRules changes the number of peers. While policy routing rules are added and removed one at a time,
// every packet must always get the correct route, and only a few rules may be evaluated for each packet.
func TestReplyRules(t *testing.T) {
	var addrs []string
	for i := range 5000 {
		addrs = append(addrs, fmt.Sprintf("192.10.%d.%d", i/250, 1+i%250))
	}
	list := routing{{pref: 32766, table: unix.RT_TABLE_MAIN}}
	var before []Peer
	for _, n := range []int{1, maxListed, maxListed + 1, 300, 5000, 290, maxListed, 0} {
		s := Compile(many("192.0.2.1", addrs[:n]...))
		var stay []Peer
		for _, p := range s.Tunnel.Peers {
			if slices.Contains(before, p) {
				stay = append(stay, p)
			}
		}
		// routed checks the routing of packets with and without a peer's mark, and returns the average number
		// of rules that are evaluated for a peer's packet.
		routed := func(peers []Peer) int {
			t.Helper()
			sum := 0
			for _, p := range peers {
				table, tried := list.table(p.Mark)
				if table != int(p.Mark) {
					t.Fatalf("%d peers: mark %#x leads to table %d", n, p.Mark, table)
				}
				sum += tried
			}
			for _, mark := range []uint32{0, 0x7fffffff} {
				if table, _ := list.table(mark); table != unix.RT_TABLE_MAIN {
					t.Fatalf("%d peers: mark %#x leads to table %d", n, mark, table)
				}
			}
			return sum / max(1, len(peers))
		}
		var have []netlink.Rule
		for _, r := range list {
			k := r.kernel(netkit.IPv4)
			if r.pref == 32766 {
				k.Protocol = unix.RTPROT_KERNEL
			}
			have = append(have, *k)
		}
		missing, surplus := diffRules(have, returnRules(s))
		step := 1 + (len(missing)+len(surplus))/50 // check only after some of the steps, because checking 5,000 peers is slow
		for i, r := range missing {
			if list.add(r); i%step == 0 {
				routed(stay[:min(len(stay), 200)])
			}
		}
		for i, h := range surplus {
			r, _ := observedRule(h)
			if list = slices.DeleteFunc(list, func(o rule) bool { return o == r }); i%step == 0 {
				routed(stay[:min(len(stay), 200)])
			}
		}
		if tried := routed(s.Tunnel.Peers); tried > maxListed {
			t.Errorf("%d peers: a reply passes %d rules", n, tried)
		}
		if _, tried := list.table(0); tried > 5 {
			t.Errorf("%d peers: a packet without a mark passes %d rules", n, tried)
		}
		before = s.Tunnel.Peers
	}
	if len(list) != 1 {
		t.Errorf("rules are left: %v", list)
	}
}

// TestReplyRulesInKernel checks that the kernel stores the policy routing rules unchanged, and that the rules
// select the peer's routing table for a marked packet.
func TestReplyRulesInKernel(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	t.Cleanup(func() { _ = setRules(netkit.IPv4, nil) })
	for _, n := range []int{300, 20, 60, 0} {
		var addrs []string
		for i := range n {
			addrs = append(addrs, fmt.Sprintf("192.10.%d.%d", i/250, 1+i%250))
		}
		s := Compile(many("192.0.2.1", addrs...))
		if err := setRules(netkit.IPv4, returnRules(s)); err != nil {
			t.Fatal(err)
		}
		if lost, err := countMissingRules(netkit.IPv4, returnRules(s)); lost != 0 || err != nil {
			t.Errorf("%d peers: %d rules are lost, %v", n, lost, err)
		}
		if have := strings.Count(run(t, "ip rule"), "proto 83"); have != len(returnRules(s)) {
			t.Errorf("%d peers: %d rules, want %d", n, have, len(returnRules(s)))
		}
		for _, p := range s.Tunnel.Peers[:min(n, 5)] {
			table := fmt.Sprint(p.Mark)
			run(t, "ip route add unreachable default table "+table)
			got := run(t, "ip route get 198.51.100.7 mark "+table+" 2>&1 || true; ip route flush table "+table)
			if !strings.Contains(got, "No route to host") {
				t.Errorf("%d peers: mark %#x: %s", n, p.Mark, got)
			}
		}
	}
}

// BenchmarkReply measures the cost of the policy routing rules for a packet with a peer's mark, such as a
// reply to a client, and for an unmarked packet. Every route is a blackhole route, so that little else is
// measured.
func BenchmarkReply(b *testing.B) {
	testenv.Need(b, nettest.Namespace)
	nowhere := func(table int) {
		way := netlink.Route{Type: unix.RTN_BLACKHOLE, Table: table, Dst: netkit.IPNet(everything)}
		if err := netlink.RouteReplace(&way); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = netlink.RouteDel(&way) })
	}
	nowhere(unix.RT_TABLE_MAIN)
	b.Cleanup(func() { _ = setRules(netkit.IPv4, nil) })
	for _, n := range []int{3, 50, 500, 5000} {
		var addrs []string
		for i := range n {
			addrs = append(addrs, fmt.Sprintf("192.10.%d.%d", i/250, 1+i%250))
		}
		s := Compile(many("192.0.2.1", addrs...))
		if err := setRules(netkit.IPv4, returnRules(s)); err != nil {
			b.Fatal(err)
		}
		for _, p := range s.Tunnel.Peers {
			nowhere(int(p.Mark))
		}
		for _, marked := range []bool{false, true} {
			b.Run(fmt.Sprintf("peers=%d/marked=%t", n, marked), func(b *testing.B) {
				var socks []int
				for i := range 64 {
					fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
					if err != nil {
						b.Fatal(err)
					}
					defer func() { _ = unix.Close(fd) }()
					if marked {
						if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(s.Tunnel.Peers[i*n/64].Mark)); err != nil {
							b.Fatal(err)
						}
					}
					socks = append(socks, fd)
				}
				client := &syscall.SockaddrInet4{Port: 9, Addr: [4]byte{198, 51, 100, 7}}
				for i := 0; b.Loop(); i++ {
					if err := syscall.Sendto(socks[i%len(socks)], nil, 0, client); !errors.Is(err, syscall.EINVAL) {
						b.Fatalf("not a black hole: %v", err)
					}
				}
			})
		}
	}
}
