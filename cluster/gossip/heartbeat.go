package gossip

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// With its fast timers, memberlist wakes the daemon 40 times per second, each time at another moment. In a small
// cluster, a node therefore sends the routine pings itself, in a wake-up that it shares with raft's heartbeats and other
// periodic work. These pings are the gossip heartbeat. memberlist then runs with slow timers, and only keeps the list
// of members. See DESIGN.md.

const (
	// maxHeartbeatNodes is the size of the largest cluster with the heartbeat. In a larger one, news of a joining node
	// must spread fast, or every other node would exchange its whole member list with that node.
	maxHeartbeatNodes = 32
	// heartbeatProtocol is the highest delegate protocol that a node announces in memberlist. Nodes before
	// api.Version07 announce 0. They rely on memberlist's fast timers to learn of suspects from other nodes.
	heartbeatProtocol = 1
)

// wantsHeartbeat reports whether the heartbeat should replace memberlist's fast timers.
func (g *Gossip) wantsHeartbeat(wanted []Peer) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.protocol < heartbeatProtocol || max(len(wanted), len(g.peers)+1) > maxHeartbeatNodes {
		return false
	}
	for _, p := range g.peers {
		if p.isOldRelease {
			return false
		}
	}
	return true
}

// noteProtocol records the protocol that a node has announced.
func (g *Gossip) noteProtocol(nodeID string, protocol uint8) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peer(nodeID).isOldRelease = protocol < heartbeatProtocol
}

// sendHeartbeats pings one node in each interval, until ctx is canceled.
func (g *Gossip) sendHeartbeats(ctx context.Context) {
	for now := range poll.Every(ctx, probeInterval) {
		g.mu.Lock()
		p := g.heartbeatTarget(now)
		if p == nil {
			g.mu.Unlock()
			continue
		}
		addr, sent := p.Addr, time.Now()
		time.AfterFunc(p.pingTimeout(), func() { g.checkHeartbeat(p, sent) })
		g.mu.Unlock()
		g.ping(p, addr)
	}
}

// heartbeatTarget returns the node to ping at the given time, or nil if no ping is needed. The caller holds g.mu.
func (g *Gossip) heartbeatTarget(now time.Time) *peer {
	ids := make([]string, 0, len(g.peers))
	for id, p := range g.peers {
		// The nodes that are not alive are probed all the time anyway.
		if p.Reachability == Alive && !g.isMeteredPath(p) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	p := g.peers[chooseTarget(g.cfg.NodeID, ids, now)]
	if g.skipsPing(p) {
		return nil
	}
	return p
}

// chooseTarget returns which of the other nodes a node pings at the given time. It sorts the slice.
//
// All nodes count the same number of steps forward from their own ID, and that number changes with each interval. So
// each node pings all others in turn. If the clocks agree, each node also gets exactly one ping in each interval.
func chooseTarget(self string, others []string, now time.Time) string {
	slices.Sort(others)
	next, _ := slices.BinarySearch(others, self)
	steps := uint64(now.UnixMilli() / probeInterval.Milliseconds())
	return others[(uint64(next)+steps)%uint64(len(others))]
}

// checkHeartbeat starts a probe if a node has not answered the ping that was sent at the given time. It asks a few other
// nodes to probe too, as memberlist does when it misses an answer.
func (g *Gossip) checkHeartbeat(p *peer, sent time.Time) {
	g.mu.Lock()
	isAnswered := !p.stamps.answered.Before(sent)
	if isAnswered || p.Reachability != Alive || g.peers[p.NodeID] != p {
		g.mu.Unlock()
		return
	}
	p.pinged = true
	if p.probing {
		p.recheckNow() // The probe may be waiting for memberlist to list the node again.
	}
	g.suspect(p)
	var helpers []netip.AddrPort
	// A probe of a distant node sends several pings before the first answer can arrive, so one such probe is enough at first.
	if p.trips.shortest() <= probeTimeout {
		helpers = g.pickAlivePeers(indirectChecks, func(o *peer) bool { return o != p })
	}
	g.mu.Unlock()
	g.sendNodeID(kindProbe, p.NodeID, helpers)
}
