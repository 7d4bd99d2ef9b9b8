package gossip

import (
	"testing"
	"time"
)

// TestMeteredNode checks that a node on a metered connection has no gossip traffic while idle, even while
// other nodes are down. It also checks that notifications from the managers make the metered node and the
// other nodes send probes.
func TestMeteredNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const metered = 5
		w := newWorld(t, 6)
		w.hosts[metered].elsewhere = true
		down := map[int]bool{}
		w.startAll()
		defer w.stopAll()
		w.change(func() { w.known = func(p *Peer, n int) { p.Metered, p.Down = n == metered, down[n] } })
		time.Sleep(5 * time.Second)
		idle := func(when string) {
			t.Helper()
			w.traffic(metered, time.Minute)
			w.change(func() {
				if n := w.link[metered]; n > 0 {
					t.Errorf("%s: %d bytes in a minute", when, n)
				}
			})
		}
		idle("with the label")
		m := w.hosts[metered]
		m.stop()
		m.start()
		w.await(5*time.Second, "it knows all after a restart", func() bool { return w.count(Alive) == 30 })
		time.Sleep(5 * time.Second)
		idle("after a restart")
		w.noFalseResults()

		w.lose(4, 0)
		w.change(func() { down[4] = true })
		w.await(5*time.Second, "it mutes a node that is down", func() bool { return m.g.Unreachable(w.hosts[4].id) })
		time.Sleep(time.Second)
		idle("while a node is down")
		w.hosts[4].boot()
		w.change(func() { down[4] = false })
		w.await(5*time.Second, "that node is back", func() bool { return w.count(Alive) == 30 })

		time.Sleep(checkManagersEvery)
		w.lose(0, 1)
		w.hosts[1].g.Check(m.id)
		w.await(5*time.Second, "the next leader's ping shows it that the last one is lost", func() bool { return m.g.Unreachable(w.hosts[0].id) })

		m.kill()
		w.hosts[1].g.Check(m.id)
		w.await(10*time.Second, "all find it lost", func() bool { _, sure := w.lost(m); return sure == 4 })
	})
}

// TestMeteredNodeIsCutOff covers a node on a metered connection during a network partition. When its session
// with the managers ends, the node finds out which nodes it can still reach. When the next session starts,
// the node finds out that the other nodes are reachable again.
func TestMeteredNodeIsCutOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.known = func(p *Peer, n int) { p.Metered = n == 3 }
		w.startAll()
		defer w.stopAll()
		m := w.hosts[3].g
		time.Sleep(5 * time.Second)
		m.Online(true)
		lost := func(host int) bool { return m.Unreachable(w.hosts[host].id) }
		w.setCut(func(from, to int) bool { return from < 2 != (to < 2) })
		time.Sleep(time.Minute)
		m.Online(false)
		w.await(10*time.Second, "it mutes the other side", func() bool { return lost(0) && lost(1) })
		time.Sleep(100 * time.Second)
		if lost(2) {
			t.Error("it mutes the node beside it")
		}
		w.setCut(func(int, int) bool { return false })
		m.Online(true)
		w.await(time.Second, "the other side is back", func() bool { return !lost(0) && !lost(1) })
	})
}
