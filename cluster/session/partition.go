package session

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Partitioned reports whether so many READY nodes are silent that this leader's network is the likely cause.
func (s *Server) Partitioned() bool {
	s.mu.Lock()
	p := s.heartbeatMonitor
	s.mu.Unlock()
	return p != nil && p.partitioned()
}

func (p *heartbeatMonitor) partitioned() bool {
	v, period := p.store.View(), p.period()
	p.mu.Lock()
	defer p.mu.Unlock()
	ready := make(map[string]lastHeartbeat, len(p.signs))
	for id, s := range p.signs {
		if n, ok := v.Nodes.Get(id); ok && n.Status.State == swarm.NodeStateReady {
			s.transient = transient(n)
			ready[id] = s
		}
	}
	silent, nodes := countSilent(ready, len(p.recentlyDown), period, time.Now())
	return silent > len(p.recentlyDown) && likelyPartition(silent, nodes)
}

func transient(n *api.Node) bool { return n.RemoveAfter() > 0 && n.Role != swarm.NodeRoleManager }

// countSilent returns how many nodes are silent, of how many; both with the fallen. Silent nodes that are transient
// are in neither, as a cloud reclaims whole pools at once: unless the leader hears no node but its own, and so
// has no sign that its network works.
func countSilent(ready map[string]lastHeartbeat, fallen int, period time.Duration, now time.Time) (silent, nodes int) {
	silent, nodes = fallen, fallen+len(ready)
	heard, expected := 0, 0
	for _, s := range ready {
		switch {
		case s.isLate(period, late, now):
			if silent++; s.transient {
				expected++
			}
		case !s.metered && s.grace == 0: // the others are not late long after their last sign, or without any
			heard++
		}
	}
	if heard < 2 {
		return silent, nodes
	}
	return silent - expected, nodes - expected
}
