package paths

import (
	"net/netip"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// dualStackPair returns two connected nodes that have a path in each IP version. The first has the lower address.
func dualStackPair(t *testing.T, extraDelayV6 time.Duration) (w *world, a, b *node) {
	w = newWorld(t)
	w.delay, w.extraDelayV6 = 5*time.Millisecond, extraDelayV6
	a, b = w.addRelay(), w.addRelay()
	a.localV6 = netip.MustParseAddrPort("[2001:db8::1]:2378")
	b.localV6 = netip.MustParseAddrPort("[2001:db8::2]:2378")
	w.configure()
	w.until(a, b, api.PathDirect, time.Second)
	w.run(5 * time.Second)
	return w, a, b
}

// usePath makes a node send to its peer at the given address.
func (n *node) usePath(to *node, addr netip.AddrPort) {
	p := n.peers[to.addr]
	p.current = n.direct(n.w.now, p, addr)
}

// exchangeHeartbeats lets a send a heartbeat twice a second, which b answers.
func exchangeHeartbeats(w *world, a, b *node, count int) {
	for range count {
		a.send(b, data(100))
		w.run(w.delay + w.extraDelayV6 + time.Millisecond)
		b.send(a, data(100))
		w.run(500 * time.Millisecond)
	}
}

func TestBothNodesAgreeOnAPath(t *testing.T) {
	for name, firstUsesV6 := range map[string]bool{"the first node uses IPv4": false, "the first node uses IPv6": true} {
		t.Run(name, func(t *testing.T) {
			w, a, b := dualStackPair(t, 0)
			if firstUsesV6 {
				a.usePath(b, b.localV6)
				b.usePath(a, a.local)
			} else {
				a.usePath(b, b.local)
				b.usePath(a, a.localV6)
			}
			exchangeHeartbeats(w, a, b, 10)
			toB, toA := a.path(b).Endpoint, b.path(a).Endpoint
			if toB.Addr().Is6() != firstUsesV6 || toA.Addr().Is6() != firstUsesV6 {
				t.Errorf("the nodes send to %s and %s, want both to use the first node's IP version", toB, toA)
			}
		})
	}
}

func TestANodeDoesNotFollowItsPeerToASlowPath(t *testing.T) {
	w, a, b := dualStackPair(t, 20*time.Millisecond)
	for range 20 {
		a.usePath(b, b.localV6)
		exchangeHeartbeats(w, a, b, 1)
		if got := b.path(a).Endpoint; got != a.local {
			t.Fatalf("the second node sends to %s, want the faster path to %s", got, a.local)
		}
	}
}
