package gossip

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
)

// distribution logs the median, the percentiles and the maximum of the measured durations.
func distribution(t *testing.T, what string, all []time.Duration) {
	t.Helper()
	slices.Sort(all)
	at := func(q float64) time.Duration {
		return all[min(len(all)-1, int(q*float64(len(all))))].Round(time.Millisecond)
	}
	t.Logf("%s: median %s, 90%% %s, 99%% %s, worst %s (%d)", what, at(0.5), at(0.9), at(0.99), all[len(all)-1].Round(time.Millisecond), len(all))
}

// skipLargeIfShort skips the simulation of a large cluster if the tests run with -short.
func skipLargeIfShort(t *testing.T, nodes int) {
	t.Helper()
	if testing.Short() && nodes >= 50 {
		t.Skip("a large cluster takes seconds of CPU time")
	}
}

func TestKilledHostIsGone(t *testing.T) {
	for _, c := range []struct{ nodes, trials int }{
		{2, 5},
		{3, 20},
		{10, repeat.Times(3, 10, 20)},
		{30, repeat.Times(1, 2, 10)},
		{100, repeat.Times(1, 1, 6)},
	} {
		t.Run(fmt.Sprint(c.nodes), func(t *testing.T) {
			skipLargeIfShort(t, c.nodes)
			bubble(t, func(t *testing.T) {
				w := newWorld(t, c.nodes)
				w.startAll()
				defer w.stopAll()
				var each, sure []time.Duration
				for range c.trials {
					time.Sleep(time.Duration(rand.Int64N(int64(time.Second))))
					w.forget()
					victim := w.hosts[rand.IntN(c.nodes)]
					began := time.Now()
					victim.kill()
					for _, h := range w.hosts[:min(3, c.nodes)] {
						if h != victim {
							w.await(5*time.Second, "managers are sure", func() bool { since, all := h.g.Lost(victim.id); return all || c.nodes == 2 && !since.IsZero() })
							sure = append(sure, time.Since(began))
						}
					}
					w.await(5*time.Second, "everybody holds the victim for gone", func() bool { return w.count(Unreachable) == c.nodes-1 })
					for _, h := range w.hosts {
						if h != victim {
							each = append(each, h.of(victim).Since.Sub(began))
						}
					}
					victim.boot()
					w.await(20*time.Second, "the victim is back", func() bool { return w.count(Alive) == c.nodes*(c.nodes-1) })
					if n := w.convicted(Unreachable); n != c.nodes-1 {
						t.Errorf("%d verdicts of gone instead of %d", n, c.nodes-1)
					}
				}
				distribution(t, fmt.Sprintf("%d nodes, from the cut of power to a node's verdict", c.nodes), each)
				distribution(t, fmt.Sprintf("%d nodes, until managers know that others agree", c.nodes), sure)
				if worst := each[len(each)-1]; worst > 2500*time.Millisecond {
					t.Errorf("the slowest took %s", worst)
				}
			})
		})
	}
}

func TestLossConvictsNobody(t *testing.T) {
	for _, nodes := range []int{3, 10, 50} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			skipLargeIfShort(t, nodes)
			bubble(t, func(t *testing.T) {
				w := newWorld(t, nodes)
				w.startAll()
				defer w.stopAll()
				w.forget()
				w.setLoss(0.3)
				time.Sleep(10 * time.Second)
				if g, d := w.convicted(Unreachable), w.convicted(DaemonDown); g+d > 0 {
					t.Errorf("under 30%% loss %d nodes were held for gone and %d daemons for down", g, d)
				}
				// A node that really fails during the packet loss must still be detected.
				victim := w.hosts[0]
				began := time.Now()
				victim.kill()
				w.await(15*time.Second, "the victim is gone", func() bool { return w.count(Unreachable) >= nodes-1 })
				var each []time.Duration
				for _, h := range w.hosts[1:] {
					each = append(each, h.of(victim).Since.Sub(began))
				}
				distribution(t, fmt.Sprintf("%d nodes under 30%% loss", nodes), each)
				w.setLoss(0)
				victim.boot()
				w.await(20*time.Second, "all is well again", func() bool { return w.count(Alive) == nodes*(nodes-1) })
			})
		})
	}
}

func (w *world) setLoss(p float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.loss = p
}

func (w *world) setCut(f func(from, to int) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = f
}

func TestRestartedDaemonIsNeverGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 5)
		w.startAll()
		defer w.stopAll()
		w.forget()
		for _, pause := range []time.Duration{0, 300 * time.Millisecond, time.Second, 2 * time.Second, time.Minute} {
			w.hosts[2].stop()
			time.Sleep(pause)
			if pause >= 2*time.Second && w.count(DaemonDown) != 4 {
				t.Errorf("%d nodes know that the daemon is down", w.count(DaemonDown))
			}
			w.hosts[2].start()
			w.await(10*time.Second, "the daemon is back", func() bool { return w.count(Alive) == 20 })
		}
		if n := w.convicted(Unreachable); n > 0 {
			t.Errorf("the host was held for gone %d times", n)
		}
	})
}

// TestHostDiesAfterItsDaemon checks that a host failure is detected after the host's daemon has already
// stopped, even though memberlist no longer probes that host.
func TestHostDiesAfterItsDaemon(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 5)
		w.startAll()
		defer w.stopAll()
		w.hosts[2].stop()
		w.await(3*time.Second, "the daemon is down", func() bool { return w.count(DaemonDown) == 4 })
		w.mu.Lock()
		w.hosts[2].power = false
		w.mu.Unlock()
		took := w.await(3*time.Second, "the host is gone", func() bool { return w.count(Unreachable) == 4 })
		t.Logf("all knew after %s", took)
	})
}

func TestPartitionAndHeal(t *testing.T) {
	for name, cut := range map[string]func(from, to int) bool{
		"halves":  func(from, to int) bool { return (from < 3) != (to < 3) },
		"one out": func(from, to int) bool { return from == 0 || to == 0 },
		"one way": func(from, to int) bool { return from == 0 && to == 1 },
		"one pair": func(from, to int) bool {
			return from+to == 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const nodes = 6
				w := newWorld(t, nodes)
				w.startAll()
				defer w.stopAll()
				w.setCut(cut)
				// If the network path between two nodes is cut in one direction, each node considers the
				// other unreachable, because either the ping or its reply is lost. No other node is affected.
				apart := func(a, b int) bool { return cut(a, b) || cut(b, a) }
				right := func() bool {
					for _, a := range w.hosts {
						for _, b := range w.hosts {
							if a != b && (a.of(b).Reachability == Unreachable) != apart(a.n, b.n) {
								return false
							}
						}
					}
					return true
				}
				t.Logf("seen by all after %s", w.await(10*time.Second, "everybody is right about everybody", right))
				for range 300 { // The reachability of the nodes must not change for 30 seconds.
					time.Sleep(100 * time.Millisecond)
					if !right() {
						t.Fatal("a verdict did not last as long as the partition")
					}
				}
				w.setCut(nil)
				t.Logf("healed after %s", w.await(10*time.Second, "healed", func() bool { return w.count(Alive) == nodes*(nodes-1) }))
			})
		})
	}
}

func TestMovedNodesAreFollowed(t *testing.T) {
	const nodes = 5
	for _, c := range []struct {
		name  string
		moved int
		live  bool // Whether the daemon keeps running while the node's IP address changes.
	}{{"one, restarted", 1, false}, {"one, running", 1, true}, {"all but one", nodes - 1, false}, {"all", nodes, false}, {"all, running", nodes, true}} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, nodes)
				w.startAll()
				defer w.stopAll()
				for i := range c.moved {
					if !c.live {
						w.hosts[i].kill()
					}
				}
				for i := range c.moved {
					w.hosts[i].move(simAddr(1000 + i))
					if !c.live {
						w.hosts[i].boot()
					}
				}
				took := w.await(20*time.Second, "everybody is found at the new address", func() bool {
					for _, a := range w.hosts {
						for _, b := range w.hosts {
							if m := a.of(b); a != b && (m.Reachability != Alive || m.Addr != b.addr) {
								return false
							}
						}
					}
					return true
				})
				t.Logf("found after %s", took)
				time.Sleep(20 * time.Second)
				if w.count(Alive) != nodes*(nodes-1) {
					t.Error("they lost each other again")
				}
			})
		})
	}
}

func TestKeysRotateWithoutGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 6)
		w.startAll()
		defer w.stopAll()
		w.forget()
		old, fresh := testKey(1), testKey(2)
		for _, step := range [][]Key{{old, fresh}, {fresh, old}, {fresh}} {
			for _, h := range w.hosts { // Update the keys on one host at a time, with a delay between hosts.
				if err := h.g.SetKeys(step); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
			}
		}
		if n := w.convicted(Unreachable) + w.convicted(DaemonDown); n > 0 {
			t.Errorf("%d verdicts during the rotation", n)
		}
		// The old gossip key must no longer decrypt any packet.
		if err := w.hosts[5].g.SetKeys([]Key{old}); err != nil {
			t.Fatal(err)
		}
		w.await(10*time.Second, "the node with the old key is shut out", func() bool { return w.hosts[0].of(w.hosts[5]).Reachability == DaemonDown })
	})
}

// TestHintIsNotBelieved checks that a reported IP address for a node is used only after the node has
// responded at that address.
func TestHintIsNotBelieved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.startAll()
		defer w.stopAll()
		w.hosts[0].g.hint("node001", simAddr(999))
		w.hosts[0].g.joined("node001", netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 9, 9}), 1))
		time.Sleep(5 * time.Second)
		if m := w.hosts[0].of(w.hosts[1]); m.Reachability != Alive || m.Addr != w.hosts[1].addr {
			t.Errorf("%+v", m)
		}
	})
}

// TestTrafficAtRest logs the gossip traffic of an idle cluster.
func TestTrafficAtRest(t *testing.T) {
	for _, nodes := range []int{3, 50} {
		skipLargeIfShort(t, nodes)
		bubble(t, func(t *testing.T) {
			w := newWorld(t, nodes)
			w.startAll()
			defer w.stopAll()
			time.Sleep(20 * time.Second)
			w.mu.Lock()
			sent, bytes := w.sent, w.bytes
			w.mu.Unlock()
			time.Sleep(20 * time.Second)
			w.mu.Lock()
			defer w.mu.Unlock()
			perNode := float64(w.sent-sent) / 20 / float64(nodes)
			t.Logf("%d nodes: %.1f packets and %.0f bytes a second and node", nodes, perNode, float64(w.bytes-bytes)/20/float64(nodes))
			if perNode > 60 {
				t.Error("that is too much for a cluster in which nothing happens")
			}
		})
	}
}

// TestOnlyMembersTakePart checks that gossip packets from a removed node are dropped, and that a new node is
// accepted as soon as the managers know about it.
func TestOnlyMembersTakePart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 5)
		var mu sync.Mutex
		removed := map[string]bool{"node004": true}
		w.admit = func(id string) bool {
			mu.Lock()
			defer mu.Unlock()
			return !removed[id]
		}
		for _, h := range w.hosts {
			h.start()
		}
		defer w.stopAll()
		set := func(id string, out bool) {
			mu.Lock()
			defer mu.Unlock()
			removed[id] = out
		}
		known := func(id string, want int) func() bool {
			return func() bool {
				n := 0
				for _, h := range w.hosts {
					if m, ok := h.g.Lookup(id); ok && m.Reachability == Alive {
						n++
					}
				}
				return n == want
			}
		}
		w.await(10*time.Second, "the four know each other", known("node000", 3))
		if !known("node004", 0)() {
			t.Error("one that does not belong is listed")
		}
		set("node004", false)
		w.await(5*time.Second, "the new one is found", known("node004", 4))
		set("node001", true)
		w.await(5*time.Second, "the removed one is forgotten", known("node001", 0))
		time.Sleep(30 * time.Second)
		if !known("node001", 0)() {
			t.Error("it came back")
		}
		if !known("node004", 3)() { // The count excludes the removed node, which gets no replies.
			t.Error("the others lost each other")
		}
	})
}

// After a restart, a node knows only the managers' IP addresses. The node does not know that these addresses
// are inside the WireGuard network.
func TestNoBroadcastOutsideWireGuard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		inside, outside := w.hosts[1], w.hosts[2]
		inside.underlay = true
		w.startAll()
		defer w.stopAll()
		w.hosts[0].kill()
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if inside.broadcasts != 0 || outside.broadcasts == 0 {
			t.Errorf("the node inside has sent %d broadcasts, want none; the other %d, want some", inside.broadcasts, outside.broadcasts)
		}
	})
}
