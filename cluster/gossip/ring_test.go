package gossip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
)

// inWireGuard runs a test on a cluster in the WireGuard network. Only the first inRing nodes know the ring; the
// others send all routine pings.
func inWireGuard(t *testing.T, nodes, inRing int, test func(*testing.T, *world)) {
	t.Run(fmt.Sprintf("%d of %d in the ring", inRing, nodes), func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			w := newWorld(t, nodes)
			w.known = func(p *Peer, _ int) { p.Underlay = true }
			for _, h := range w.hosts {
				h.underlay = true
			}
			for _, h := range w.hosts[:inRing] {
				h.ring = true
			}
			w.startAll()
			defer w.stopAll()
			w.becomeIdle()
			test(t, w)
		})
	})
}

func (w *world) becomeIdle() {
	w.t.Helper()
	w.await(20*time.Second, "all nodes are alive", func() bool { return w.count(Alive) == len(w.hosts)*(len(w.hosts)-1) })
	time.Sleep(activeTime + 2*time.Second + rand.N(ringInterval))
}

func TestRingSendsLittle(t *testing.T) {
	inWireGuard(t, 3, 3, func(t *testing.T, w *world) {
		if bytes := w.traffic(0, time.Minute); bytes > 900 {
			t.Errorf("a node sends and receives %d bytes per second", bytes)
		}
	})
}

// logFailures cuts some paths repeatedly, and logs the time until the given number of results is Unreachable.
func (w *world) logFailures(what string, results int, cut func(from, to int) bool) {
	var times []time.Duration
	for range repeat.Times(1, 1, 30) {
		w.setCut(cut)
		times = append(times, w.await(6*time.Second, what+" is found", func() bool { return w.count(Unreachable) == results }))
		w.setCut(nil)
		w.becomeIdle()
	}
	distribution(w.t, what, times)
}

func TestRingFindsBrokenPaths(t *testing.T) {
	for _, inRing := range []int{0, 6} {
		inWireGuard(t, 6, inRing, func(_ *testing.T, w *world) {
			w.logFailures("a partition", 18, func(from, to int) bool { return from < 3 != (to < 3) })

			w.hosts[0].hasTraffic.Store(true)
			w.hosts[3].hasTraffic.Store(true)
			w.becomeIdle()
			w.logFailures("a broken path with traffic", 2, func(from, to int) bool { return min(from, to) == 0 && max(from, to) == 3 })
		})
	}
}

// TestRingFindsLostHosts also logs the times without the ring.
func TestRingFindsLostHosts(t *testing.T) {
	for _, nodes := range []int{2, 3, repeat.Times(6, 6, 20)} {
		for _, inRing := range []int{0, nodes} {
			inWireGuard(t, nodes, inRing, func(t *testing.T, w *world) {
				var times []time.Duration
				for range repeat.Times(1, 2, 30) {
					victim := w.hosts[rand.IntN(nodes)]
					victim.kill()
					times = append(times, w.await(5*time.Second, "all nodes find the host unreachable", func() bool { return w.count(Unreachable) == nodes-1 }))
					victim.boot()
					w.becomeIdle()
				}
				distribution(t, "until the last node's result", times)
			})
		}
	}
}

// TestRingFindsOtherFailures covers the failures that the two neighbors of a node cannot see or do not report as a lost host.
func TestRingFindsOtherFailures(t *testing.T) {
	inWireGuard(t, 6, 6, func(t *testing.T, w *world) {
		pair := []int{0, 3}
		w.setCut(func(from, to int) bool { return slices.Contains(pair, from) && slices.Contains(pair, to) })
		t.Log("one path:", w.await(keepPathInterval+5*time.Second, "the broken path is found", func() bool { return w.count(Unreachable) == 2 }))
		w.setCut(nil)
		w.becomeIdle()

		w.hosts[2].stop()
		w.await(4*time.Second, "only the daemon is down", func() bool { return w.count(DaemonDown) == 5 })
	})
}

func TestRingHasNoFalseResults(t *testing.T) {
	inWireGuard(t, 5, 5, func(_ *testing.T, w *world) {
		w.forget()
		for range 3 {
			w.setCut(func(from, to int) bool { return from == 0 || to == 0 })
			time.Sleep(2 * time.Second)
			w.setCut(nil)
			w.becomeIdle()
		}
		w.setLoss(0.3)
		time.Sleep(10 * time.Second)
		w.setLoss(0.05)
		w.change(func() { w.far = func(int, int) time.Duration { return 250 * time.Millisecond } })
		time.Sleep(30 * time.Second)
		w.noFalseResults()
	})
}

// TestRingForwardsIndirectPings checks that an idle node really pings a node when memberlist asks it for help.
func TestRingForwardsIndirectPings(t *testing.T) {
	inWireGuard(t, 3, 3, func(t *testing.T, w *world) {
		g := w.hosts[0].g
		ring := g.currentRing()
		message := func(kind byte) []byte {
			var body []byte
			codec.NewEncoderBytes(&body, &msgpack).MustEncode(sequencedMessage{SeqNo: 1, Node: ring.next.NodeID})
			return append([]byte{kind}, body...)
		}
		if send, _ := g.outgoing(message(msgPing), ring.next.NodeID); send {
			t.Fatal("the node is not idle")
		}
		if !g.incoming(message(msgIndirectPing), ring.previous.NodeID) {
			t.Fatal("the indirect ping was dropped")
		}
		if send, answer := g.outgoing(message(msgPing), ring.next.NodeID); !send || answer != nil {
			t.Error("the ping was answered locally")
		}
	})
}

// Nodes of the last release form a ring only if all other nodes send this metadata.
func TestRingIsAnnounced(t *testing.T) {
	for ring, want := range map[bool]string{true: "ring", false: ""} {
		e := &events{g: &Gossip{cfg: Config{Ring: ring}}}
		if got := string(e.NodeMeta(0)); got != want {
			t.Errorf("Ring is %v: got %q, want %q", ring, got, want)
		}
	}
}
