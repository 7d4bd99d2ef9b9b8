package session

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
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
	silent, nodes := len(p.recentlyDown), len(p.recentlyDown)
	for id, s := range p.signs {
		if n, ok := v.Nodes.Get(id); ok && n.Status.State == swarm.NodeStateReady {
			nodes++
			if s.isLate(period, late, time.Now()) {
				silent++
			}
		}
	}
	return silent > len(p.recentlyDown) && likelyPartition(silent, nodes)
}
