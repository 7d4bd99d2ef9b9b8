package gossip

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// In the WireGuard network a probe takes 2.5 s, so ten pings per second gain little, and they often cross
// links that cost money. While all nodes answer and tasks send nothing, gossip is therefore idle: the nodes form a
// ring in the order of their IDs, each node pings the next one, and most routine pings are left out.
// See DESIGN.md.

const (
	// ringInterval is the time between two pings to the next node of the ring.
	ringInterval = 500 * time.Millisecond
	// keepPathInterval is the time after which an idle node lets a routine ping to any other node through. The
	// WireGuard network stops maintaining a path after ten seconds without a packet.
	keepPathInterval = 8 * time.Second
	// activeTime is how long all routine pings are sent after a sign of a failure or another change.
	activeTime = 5 * time.Second
	// maxRingNodes is the size of the largest ring. In a larger one, keeping all paths open would leave little to save.
	maxRingNodes = 32
)

// ringPosition is this node's position in the ring.
type ringPosition struct {
	previous, next *peer // nil if this node is not part of a ring
	// offset is the time within each interval at which this node sends its ping. The offsets of neighbors
	// differ by about half an interval, so the two exchanges of a node are evenly spaced if the clocks agree.
	offset time.Duration
}

// isIdle reports whether the ring currently replaces the routine pings. The caller holds g.mu.
func (g *Gossip) isIdle() bool {
	return g.ring.next != nil && time.Now().After(g.activeUntil)
}

// noteTraffic keeps gossip active while tasks use the paths to other nodes, of which the ring watches only two.
func (g *Gossip) noteTraffic() {
	if g.currentRing().next == nil || g.cfg.HasTraffic == nil || !g.cfg.HasTraffic() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.activate()
}

// endIdleness handles a node that does not answer. All nodes are probed once, because the ring does not notice
// a node that fails together with its neighbors. The caller holds g.mu.
func (g *Gossip) endIdleness() {
	if g.isIdle() {
		for _, p := range g.peers {
			if !g.isMeteredPath(p) {
				g.startProbe(p)
			}
		}
	}
	g.activate()
}

// activate sends all routine pings for a while. The caller holds g.mu.
func (g *Gossip) activate() { g.activeUntil = time.Now().Add(activeTime) }

// skipsPing reports whether the ring makes a routine ping to a node unnecessary. The caller holds g.mu.
func (g *Gossip) skipsPing(p *peer) bool {
	return g.isIdle() && p.Reachability == Alive && p.trips.n > 0 && time.Since(p.direct) < keepPathInterval
}

// updateRing finds this node's neighbors among the nodes that are alive. Gossip stays active until the managers
// have declared each of the other nodes DOWN. The caller holds g.mu.
func (g *Gossip) updateRing() {
	if !g.cfg.Ring {
		return
	}
	before := g.ring
	g.ring = ringPosition{}
	ids := []string{g.cfg.NodeID}
	for id, p := range g.peers {
		switch {
		case g.isMeteredPath(p):
		case p.Reachability == Alive && p.underlay:
			ids = append(ids, id)
		case !p.down:
			g.activate()
		}
	}
	if n := len(ids); n > 1 && n <= maxRingNodes {
		slices.Sort(ids)
		own := slices.Index(ids, g.cfg.NodeID)
		g.ring = ringPosition{
			previous: g.peers[ids[(own+n-1)%n]],
			next:     g.peers[ids[(own+1)%n]],
			offset:   ringInterval * time.Duration(own*(n/2)%n) / time.Duration(n),
		}
	}
	if g.ring != before {
		g.activate()
		g.ringChanged.Notify()
	}
}

// watchRing probes the next node once per interval, and the previous node if its ping is overdue, until Run returns.
// A probe of a node that is alive is one ping.
func (g *Gossip) watchRing() {
	var pingNext, checkPrevious <-chan time.Time
	for {
		var due *peer
		r := g.currentRing()
		if r.next != nil && pingNext == nil {
			pingNext = time.After((poll.Delay(ringInterval)+r.offset-1)%ringInterval + 1)
		}
		if r.previous != nil && checkPrevious == nil {
			checkPrevious = time.After(ringInterval + round + g.Link(r.previous.NodeID).RoundTrip/4)
		}
		select {
		case <-g.ctx.Done():
			return
		case <-g.ringChanged:
		case <-g.previousPinged:
			checkPrevious = nil
		case <-checkPrevious:
			due, checkPrevious = r.previous, nil
		case <-pingNext:
			due, pingNext = r.next, nil
		}
		if due != nil {
			g.probeNeighbor(due)
		}
	}
}

func (g *Gossip) currentRing() ringPosition {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ring
}

func (g *Gossip) probeNeighbor(p *peer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.pinged = true // If the neighbor does not answer, the managers are the first to be asked.
	g.startProbe(p)
}
