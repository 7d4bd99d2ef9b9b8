package gossip

import (
	"fmt"
	"testing"
	"time"
)

// change calls f with the lock held, so that f can modify the simulated network while the simulation is running.
func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// traffic returns the number of bytes per second that a host sends and receives during the given period.
func (w *world) traffic(host int, during time.Duration) (perSecond int) {
	w.change(func() { clear(w.link) })
	time.Sleep(during)
	w.change(func() { perSecond = int(float64(w.link[host]) / during.Seconds()) })
	return perSecond
}

func (w *world) noFalseResults() {
	w.t.Helper()
	if gone, down := w.convicted(Unreachable), w.convicted(DaemonDown); gone+down > 0 {
		w.t.Errorf("%d hosts were found unreachable, and %d daemons down", gone, down)
	}
}

// lose simulates a power failure of the victim host, and returns how long the observer node takes to confirm
// the failure.
func (w *world) lose(victim, observer int) time.Duration {
	w.t.Helper()
	w.hosts[victim].kill()
	return w.await(20*time.Second, "the host is lost", func() bool { _, sure := w.hosts[observer].g.Lost(w.hosts[victim].id); return sure })
}

// TestSlowLinks checks that on high-latency links no node is ever wrongly reported as failed, even right
// after startup, and that gossip traffic is about the same as on a LAN.
func TestSlowLinks(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates eight nodes for several minutes")
	}
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, time.Second} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, 8)
				w.delay, w.loss = roundTrip/20, 0.05
				w.far = func(int, int) time.Duration { return roundTrip * 9 / 20 }
				w.startAll()
				defer w.stopAll()
				time.Sleep(20 * time.Second)
				bytes := w.traffic(0, 2*time.Minute)
				w.noFalseResults()
				if bytes > 6000 {
					t.Errorf("a node sends and receives %d bytes a second", bytes)
				}
				if got := w.hosts[0].g.Link(w.hosts[1].id).RoundTrip; got < roundTrip || got > roundTrip*11/10 {
					t.Errorf("measured %s", got)
				}
				w.hosts[2].stop()
				w.await(20*time.Second, "only the daemon is down", func() bool { return w.count(DaemonDown) == 7 })
				time.Sleep(20 * time.Second)
				if n := w.convicted(Unreachable); n > 0 {
					t.Errorf("a host without its daemon was found unreachable %d times", n)
				}
				t.Logf("%d bytes a second in both directions; a lost host is found after %s", bytes, w.lose(3, 0))
			})
		})
	}
}

// TestDistantDaemonNeverAnswered covers a distant node whose daemon is stopped while the others start, or that has just
// joined and still waits for the gossip keys. No ping has measured its round-trip time, but its host is reachable.
func TestDistantDaemonNeverAnswered(t *testing.T) {
	for _, roundTrip := range []time.Duration{300 * time.Millisecond, 500 * time.Millisecond, time.Second} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, 3)
				w.loss = 0.05
				w.far = func(int, int) time.Duration { return roundTrip / 2 }
				w.hosts[0].start()
				w.hosts[1].start()
				defer w.stopAll()
				w.await(20*time.Second, "only the daemon is down", func() bool { return w.count(DaemonDown) == 2 })
				time.Sleep(time.Minute)
				if n := w.convicted(Unreachable); n > 0 {
					t.Errorf("a host that answers was found unreachable %d times", n)
				}
				w.hosts[2].kill()
				w.await(20*time.Second, "the failed host is found", func() bool { return w.count(Unreachable) == 2 })
			})
		})
	}
}

// TestNearNodesStayFast checks that distant nodes do not slow down failure detection between nearby nodes.
func TestNearNodesStayFast(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates eight nodes for several minutes")
	}
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 8)
		w.far = func(from, to int) time.Duration {
			if from < 5 == (to < 5) {
				return 0
			}
			return 250 * time.Millisecond
		}
		w.startAll()
		defer w.stopAll()
		var all []time.Duration
		for range 11 {
			time.Sleep(10 * time.Second)
			w.noFalseResults()
			all = append(all, w.lose(4, 0))
			time.Sleep(5 * time.Second)
			w.hosts[4].boot()
			w.await(20*time.Second, "it is back", func() bool { return w.count(Alive) == 8*7 })
			w.forget()
		}
		distribution(t, "a near host is lost", all)
		if median := all[len(all)/2]; median > time.Second {
			t.Errorf("the median is %s", median)
		}
	})
}

// TestLinkBecomesSlow checks that a node updates its round-trip time estimate from late replies when a link
// becomes slow.
func TestLinkBecomesSlow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.startAll()
		defer w.stopAll()
		time.Sleep(5 * time.Second)
		w.change(func() { w.far = func(int, int) time.Duration { return 400 * time.Millisecond } })
		time.Sleep(5 * time.Second)
		w.forget()
		time.Sleep(30 * time.Second)
		w.noFalseResults()
		if n := w.count(Alive); n != 12 {
			t.Errorf("%d of 12 are alive", n)
		}
		w.change(func() { w.far = nil })
		w.await(2*time.Second, "the link is fast again", func() bool { return !w.hosts[0].g.Link(w.hosts[1].id).Far() })
	})
}

// TestPathIsReplaced checks that the interruption while the WireGuard network looks for a relay is not
// treated as a node failure.
func TestPathIsReplaced(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 500 * time.Millisecond} {
		bubble(t, func(t *testing.T) {
			w := newWorld(t, 5)
			w.known = func(p *Peer, _ int) { p.Underlay = true }
			w.far = func(int, int) time.Duration { return roundTrip / 2 }
			w.startAll()
			defer w.stopAll()
			for range 5 {
				time.Sleep(7 * time.Second)
				w.setCut(func(from, to int) bool { return from == 0 || to == 0 })
				time.Sleep(1500*time.Millisecond + 3*roundTrip)
				w.setCut(nil)
			}
			time.Sleep(10 * time.Second)
			w.noFalseResults()
			t.Logf("round trip %s: a lost host is found after %s", roundTrip, w.lose(3, 0))
		})
	}
}

func TestReplayedPongDoesNotCount(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStamps()
		nonce := s.next()
		time.Sleep(time.Second)
		if sent, ok := s.accept(nonce); !ok || time.Since(sent) != time.Second {
			t.Errorf("the first answer: sent %s ago, %v", time.Since(sent), ok)
		}
		old := s.next()
		time.Sleep(maxRoundTrip + time.Second)
		for what, n := range map[string]uint64{"replayed": nonce, "old": old, "future": s.next() + 1, "foreign": s.next() + 1<<63} {
			if _, ok := s.accept(n); ok {
				t.Errorf("a %s answer counts", what)
			}
		}
	})
}
