package gossip

import (
	"testing"
	"time"
)

// lost returns the number of running nodes that consider the victim host failed, and the number of nodes for
// which several other nodes have confirmed the failure.
func (w *world) lost(victim *simHost) (lost, sure int) {
	for _, h := range w.hosts {
		if h.cancel == nil || h == victim {
			continue
		}
		since, all := h.g.Lost(victim.id)
		if !since.IsZero() {
			lost++
		}
		if all {
			sure++
		}
	}
	return lost, sure
}

// TestOneBrokenPathIsNoLoss checks that a host is not considered failed while other nodes can reach it, no
// matter how long a single node cannot reach it.
func TestOneBrokenPathIsNoLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 6)
		w.startAll()
		defer w.stopAll()
		w.setCut(func(from, to int) bool { return from+to == 1 })
		w.await(10*time.Second, "both find each other unreachable", func() bool { return w.count(Unreachable) == 2 })
		for range 300 {
			time.Sleep(100 * time.Millisecond)
			if lost, _ := w.lost(w.hosts[1]); lost > 0 {
				t.Fatal("the node is lost")
			}
		}
		w.hosts[1].kill() // Once the host is really down, the other nodes confirm the failure.
		w.await(3*time.Second, "all are sure", func() bool { _, sure := w.lost(w.hosts[1]); return sure == 5 })
	})
}

// TestStartWithoutNetwork checks that a daemon that starts during an outage of its own network reports the other hosts as lost
// together. A leader would otherwise declare each of them DOWN as a single failure.
func TestStartWithoutNetwork(t *testing.T) {
	first, second := &peer{since: time.Now()}, &peer{since: time.Now()}
	g := &Gossip{peers: map[string]*peer{"first": first, "second": second}}
	first.Reachability = Unreachable
	if since, _ := g.Lost("first"); !since.IsZero() {
		t.Error("the first host is lost before the second one was probed")
	}
	second.Reachability = Unreachable
	if since, _ := g.Lost("first"); since.IsZero() {
		t.Error("the first host is not lost, although no host answers")
	}
}

// TestNodesFarAway checks that a round-trip time of 200 ms, even with packet loss, is not treated as a node failure.
func TestNodesFarAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const nodes = 8
		w := newWorld(t, nodes)
		w.startAll()
		defer w.stopAll()
		w.forget()
		w.mu.Lock()
		w.delay = 67 * time.Millisecond // The simulated delay varies between 67 ms and 134 ms in each direction.
		w.mu.Unlock()
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		sent, bytes := w.sent, w.bytes
		w.mu.Unlock()
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		t.Logf("%d packets and %d bytes a second and node", (w.sent-sent)/10/nodes, (w.bytes-bytes)/10/nodes)
		w.mu.Unlock()
		w.setLoss(0.1)
		time.Sleep(10 * time.Second)
		if n := w.convicted(Unreachable) + w.convicted(DaemonDown); n > 0 {
			t.Errorf("%d false results", n)
		}
		w.setLoss(0)
		began := time.Now()
		w.hosts[3].kill()
		w.await(5*time.Second, "all are sure", func() bool { _, sure := w.lost(w.hosts[3]); return sure == nodes-1 })
		t.Logf("a lost host is found after %s", time.Since(began))
	})
}
