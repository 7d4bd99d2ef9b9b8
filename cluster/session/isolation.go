package session

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// This file prevents nodes from being wrongly declared DOWN during an outage of the leader's own network and
// just after the outage ends.

// reconnectTime is how long a node may need to open a new session after the network recovers. Its connection
// attempt may have started just before the recovery, and TCP retransmits the first packet only after several
// seconds.
const reconnectTime = 10 * time.Second

// isIsolated reports whether several READY nodes have become unreachable and the leader can reach no host
// except its own. One failure of the leader's network is then more likely than several host failures. With
// only one other node, the two cases cannot be distinguished.
func (p *heartbeatMonitor) isIsolated(v *store.View, ready map[string]lastHeartbeat) bool {
	lost := 0
	for _, s := range ready {
		if !s.lost.IsZero() {
			lost++
		}
	}
	if lost < 2 {
		return false
	}
	reached := 0
	for n := range v.Nodes.All() {
		// Gossip does not regularly probe nodes on metered connections, so they may appear reachable when
		// they are not.
		if !n.Metered() && !p.hosts.Unreachable(n.ID) {
			reached++
		}
	}
	return reached <= 1
}

// logIsolation logs when the leader starts and stops suspecting a failure of its own network.
func (p *heartbeatMonitor) logIsolation(isolated bool) {
	if isolated == p.isolated {
		return
	}
	p.isolated = isolated
	if isolated {
		p.log.Warn("this manager cannot reach any other node; suspecting its own network", zap.Duration("timeout", p.longTimeout()))
	} else {
		p.log.Info("this manager no longer suspects its own network")
	}
}

// longTimeout returns the heartbeat timeout that applies when gossip results do not shorten it.
func (p *heartbeatMonitor) longTimeout() time.Duration {
	return max(MaxMissedPeriods*p.period(), p.store.View().Cluster().DownAfter())
}

// markCutOff marks the nodes that probably became unreachable together because of a failure of the leader's
// own network. The caller must hold p.mu.
func (p *heartbeatMonitor) markCutOff(ready map[string]lastHeartbeat, overdue []string) {
	mark := func(id string) {
		s := p.lastHeartbeats[id]
		s.cutOff = true
		p.lastHeartbeats[id] = s
	}
	for _, id := range overdue {
		mark(id)
	}
	for id, s := range ready {
		if s.isOut() {
			mark(id)
		}
	}
}

// awaitCutOff gives all nodes that were disconnected by the same network outage time to reconnect. It is
// called when the first of these nodes is back. The nodes reconnect one by one, and without this grace period
// the last ones would be declared DOWN as soon as too few nodes are silent to indicate a partition. The
// caller must hold p.mu.
func (p *heartbeatMonitor) awaitCutOff(now time.Time) {
	for id, s := range p.lastHeartbeats {
		if s.cutOff {
			s.cutOff = false
			s.awaitedUntil = now.Add(reconnectTime)
			p.lastHeartbeats[id] = s
		}
	}
}

// await prevents a node from being declared DOWN for the duration d, because the node is about to open a new session.
func (p *heartbeatMonitor) await(nodeID string, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := p.lastHeartbeats[nodeID]
	if until := time.Now().Add(d); ok && until.After(s.awaitedUntil) {
		s.awaitedUntil = until
		p.lastHeartbeats[nodeID] = s
	}
}

// Partitioned reports whether so many READY nodes are missing heartbeats that a failure of this leader's
// network is the likely cause.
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
	ready := make(map[string]lastHeartbeat, len(p.lastHeartbeats))
	for id, s := range p.lastHeartbeats {
		if n, ok := v.Nodes.Get(id); ok && n.Status.State == swarm.NodeStateReady {
			s.transient = transient(n)
			ready[id] = s
		}
	}
	silent, nodes := countSilent(ready, len(p.recentlyDown), period, time.Now())
	return silent > len(p.recentlyDown) && likelyPartition(silent, nodes)
}

func transient(n *api.Node) bool { return n.RemoveAfter() > 0 && n.Role != swarm.NodeRoleManager }

// countSilent returns the number of silent nodes and the total number of nodes. Both numbers include fallen,
// the number of nodes recently declared DOWN. Silent transient nodes are excluded from both numbers, because
// a cloud provider may reclaim a whole node pool at once. They are included, however, if the leader receives
// heartbeats only from its own node and thus has no evidence that its network works.
func countSilent(ready map[string]lastHeartbeat, fallen int, period time.Duration, now time.Time) (silent, nodes int) {
	silent, nodes = fallen, fallen+len(ready)
	heard, expected := 0, 0
	for _, s := range ready {
		switch {
		case s.isLate(period, late, now):
			if silent++; s.transient {
				expected++
			}
		// Metered nodes and nodes in their grace period prove nothing: they do not count as late even if
		// their last heartbeat is old or has never arrived.
		case !s.metered && s.grace == 0:
			heard++
		}
	}
	if heard < 2 {
		return silent, nodes
	}
	return silent - expected, nodes - expected
}
