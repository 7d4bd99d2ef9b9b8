package gossip

import "time"

// A node with a metered link takes no part in routine probing: memberlist's packets from it and
// to it are not sent, and its pings are answered here (see outgoing). Its memberlist still
// answers nodes of earlier releases. It is probed, and probes, only for a reason: at the
// start, when the managers change their mind about a node, and when the leader misses it.

const (
	// meteredPause is the pause between rechecks over a metered link, after the first ones.
	meteredPause = time.Minute
	// checkManagersEvery bounds how often pings make a metered node probe the managers.
	checkManagersEvery = 10 * time.Second
)

// spared reports whether the path to a node is metered, at either end. The caller holds g.mu.
func (g *Gossip) spared(p *peer) bool { return g.metered || p.metered }

// spares is like spared, by node ID.
func (g *Gossip) spares(nodeID string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[nodeID]
	return g.metered || ok && p.metered
}

// Check probes a node now. Without that, the loss of a metered node is not noticed.
func (g *Gossip) Check(nodeID string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[nodeID]; ok {
		g.suspect(p)
		p.recheckNow()
	}
}

// Online is told when a session with the leader begins and ends. A metered node then probes all
// others: it may be cut off from some, which no manager can tell it, or have them back.
func (g *Gossip) Online(yes bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.online == yes {
		return
	}
	if g.online = yes; !g.metered {
		return
	}
	for _, p := range g.peers {
		if !p.down && (!yes || p.Reachability != Alive) {
			g.suspect(p)
			p.recheckNow()
		}
	}
}

// pingedBy handles a ping. A manager sends one to a metered node if it misses the node's
// heartbeats: perhaps the node's session is with a leader that is lost.
func (g *Gossip) pingedBy(sender string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	from, ok := g.peers[sender]
	if !g.metered || !ok || !from.manager || time.Since(g.checked) < checkManagersEvery {
		return
	}
	g.checked = time.Now()
	for _, p := range g.peers {
		if p.manager && p != from {
			g.suspect(p)
		}
	}
}

// sparedPause returns when to probe again over a metered link, or done. The caller holds g.mu.
func (g *Gossip) sparedPause(p *peer) (pause time.Duration, done bool) {
	silent := time.Since(p.Since)
	switch {
	case p.Reachability == Alive, g.metered && p.down: // the managers will say when it is back
		p.examined = false
		return 0, true
	case silent < 15*time.Second:
		return 2 * time.Second, false
	}
	return meteredPause, false
}
