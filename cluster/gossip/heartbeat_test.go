package gossip

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestHeartbeatReachesEveryNodeInEachInterval(t *testing.T) {
	ids := []string{"a", "b", "c", "d", "e"}
	paths := map[[2]string]bool{}
	for i := range len(ids) - 1 {
		now := time.Unix(1_800_000_000, 0).Add(time.Duration(i) * probeInterval)
		var targets []string
		for own, self := range ids {
			target := chooseTarget(self, slices.Delete(slices.Clone(ids), own, own+1), now)
			targets = append(targets, target)
			paths[[2]string{self, target}] = true
		}
		slices.Sort(targets)
		if !slices.Equal(targets, ids) {
			t.Errorf("interval %d has pings to %v", i, targets)
		}
	}
	if want := len(ids) * (len(ids) - 1); len(paths) != want {
		t.Errorf("the pings have used %d of %d paths", len(paths), want)
	}
}

// withHeartbeat returns how many running nodes use the heartbeat instead of memberlist's fast timers.
func (w *world) withHeartbeat() (n int) {
	for _, h := range w.hosts {
		if list := h.g.current(); h.cancel != nil && list != nil && list.hasHeartbeat {
			n++
		}
	}
	return n
}

// findsLostHost kills a host and boots it again, and checks that all other nodes have found it unreachable in between.
func (w *world) findsLostHost(victim *simHost) {
	w.t.Helper()
	nodes := len(w.hosts)
	victim.kill()
	w.await(1500*time.Millisecond, "all are sure", func() bool { _, sure := w.lost(victim); return sure == nodes-1 })
	victim.boot()
	w.await(20*time.Second, "the host is back", func() bool { return w.count(Alive) == nodes*(nodes-1) })
	time.Sleep(5 * time.Second)
}

// TestHeartbeatNeedsAllNodesUpgraded upgrades a cluster node by node, and takes one node back.
func TestHeartbeatNeedsAllNodesUpgraded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const nodes = 4
		w := newWorld(t, nodes)
		for _, h := range w.hosts {
			h.isOld = true
		}
		w.startAll()
		defer w.stopAll()
		install := func(h *simHost, isOld bool, want int) {
			t.Helper()
			w.forget()
			h.stop()
			h.isOld = isOld
			h.start()
			time.Sleep(2 * pushPullInterval)
			if got := w.withHeartbeat(); got != want {
				t.Errorf("after the restart of %s, %d nodes use the heartbeat, want %d", h.id, got, want)
			}
			w.noFalseResults()
			w.findsLostHost(w.hosts[1])
		}
		for _, h := range w.hosts[:nodes-1] {
			install(h, false, 0)
		}
		install(w.hosts[nodes-1], false, nodes)
		install(w.hosts[0], true, 0)
	})
}

func TestHeartbeatOnlyInSmallClusters(t *testing.T) {
	for nodes, want := range map[int]int{maxHeartbeatNodes: maxHeartbeatNodes, maxHeartbeatNodes + 1: 0} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, nodes)
				w.startAll()
				defer w.stopAll()
				time.Sleep(2 * time.Second)
				if got := w.withHeartbeat(); got != want {
					t.Errorf("%d nodes use the heartbeat, want %d", got, want)
				}
				w.hosts[5].stop()
				w.await(3*time.Second, "all know that the daemon is down", func() bool { return w.count(DaemonDown) == nodes-1 })
			})
		})
	}
}

// TestHeartbeatSkipsLostHosts checks that lost hosts do not take the turns of the remaining nodes.
func TestHeartbeatSkipsLostHosts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 20)
		w.startAll()
		defer w.stopAll()
		for _, h := range w.hosts[2:] {
			h.kill()
		}
		w.await(5*time.Second, "the hosts are unreachable", func() bool { return w.count(Unreachable) == 2*18 })
		g := w.hosts[0].g
		g.mu.Lock()
		defer g.mu.Unlock()
		for i := range 20 {
			now := time.Now().Add(time.Duration(i) * probeInterval)
			if p := g.heartbeatTarget(now); p == nil || p.NodeID != w.hosts[1].id {
				t.Fatalf("interval %d has no ping to the only other running node", i)
			}
		}
	})
}
