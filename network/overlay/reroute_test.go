//go:build linux

package overlay

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestReroute changes tasks on other nodes, one at a time and many at once, including while a tunnel device
// is missing. The kernel must always have exactly the routes to those tasks.
func TestReroute(t *testing.T) {
	run(t, "ip link add lan type veth peer name lanp; ip link set lan up; ip link set lanp up; ip addr add 192.0.2.1/24 dev lan")
	t.Cleanup(func() { run(t, "ip link del lan") })
	s := many("192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	task := func(id, node, addr string) {
		s.Remotes[id] = &api.Remote{NodeID: node, Networks: []api.Attachment{{NetworkID: "a", Addr: netip.MustParsePrefix(addr)}}}
	}
	for i, change := range []func(){
		func() {},
		func() { task("x", "peer0", "10.1.0.100/24") },
		func() { task("x", "peer1", "10.1.0.100/24"); task("y", "peer1", "10.1.0.5/24") },
		func() { task("x", "peer1", "10.1.0.101/24"); task("y", "peer2", "10.1.0.100/24") },
		func() { delete(s.Remotes, "x"); run(t, "ip link del shoal0") },
		func() { task("z", "peer2", "10.1.0.200/24"); run(t, "ip route del 10.1.0.100") },
		func() { delete(s.Remotes, "y") },
		func() { clear(s.Remotes) },
	} {
		change()
		if err := o.Set(ctx, s); err != nil {
			t.Fatal(err)
		}
		have := map[string]bool{}
		for _, line := range strings.Split(run(t, "ip -o route show dev shoal0 proto 83"), "\n") {
			if f := strings.Fields(line); len(f) > 2 {
				have[f[0]+" "+f[2]] = true
			}
		}
		want := map[string]bool{}
		for _, r := range Compile(s).Tunnel.Remotes {
			// this one route is expected to be missing until Run repairs it
			if id := r.Addr.String() + " " + r.Via.String(); i != 5 || r.Addr.String() != "10.1.0.100" {
				want[id] = true
			}
		}
		if !maps.Equal(have, want) {
			t.Errorf("after change %d: %v, want %v", i, have, want)
		}
	}
}

// BenchmarkRemoteTask measures replacing one task on another node, and the periodic check, in a cluster with
// 2,000 nodes and 20,000 tasks.
func BenchmarkRemoteTask(b *testing.B) {
	testenv.Need(b, nettest.Namespace)
	run(b, "ip link add lan type veth peer name lanp; ip link set lan up; ip link set lanp up; ip addr add 192.10.0.0/16 dev lan")
	b.Cleanup(func() { run(b, "ip link del lan") })
	var addrs []string
	for i := range 2000 {
		addrs = append(addrs, fmt.Sprintf("192.10.%d.%d", i/250, 1+i%250))
	}
	s := many("192.10.0.0", addrs...)
	s.Networks["a"] = network("a", false, "10.128.0.0/12")
	task := func(i int) {
		addr := netip.AddrFrom4([4]byte{10, 128 + byte(i>>16), byte(i >> 8), byte(i)})
		s.Remotes[fmt.Sprint("peer", i%20_000)] = &api.Remote{
			NodeID: fmt.Sprint("peer", i%2000), Networks: []api.Attachment{{NetworkID: "a", Addr: netip.PrefixFrom(addr, 12)}},
		}
	}
	for i := range 20_000 {
		task(i)
	}
	o := New(zaptest.NewLogger(b))
	b.Cleanup(func() { _ = o.Clear(ctx) })
	if err := o.Set(ctx, s); err != nil {
		b.Fatal(err)
	}
	next := 20_000
	b.Run("change", func(b *testing.B) {
		for b.Loop() {
			task(next)
			next++
			if err := o.Set(ctx, s); err != nil {
				b.Fatal(err)
			}
		}
	})
	for _, routes := range []bool{false, true} {
		b.Run(fmt.Sprintf("check/routes=%t", routes), func(b *testing.B) {
			for b.Loop() {
				o.reconcile(ctx, routes)
			}
		})
	}
}
