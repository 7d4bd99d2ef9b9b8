package gossip

import "time"

// A node with a metered network link does not take part in routine probing. memberlist's packets to and from
// that node are not sent, and memberlist's pings are answered locally (see outgoing). The metered node still
// answers the pings that it gets. Probes to and from a metered node are sent only for a specific
// reason: at startup, when the managers report a change in a node's state, and when the leader misses the
// metered node's heartbeats.

const (
	// meteredPause is the interval between repeated probes of a node that does not answer over a metered
	// link. The first few probes are more frequent.
	meteredPause = time.Minute
	// checkManagersEvery is the minimum interval at which a manager's ping can make a metered node probe the
	// other managers.
	checkManagersEvery = 10 * time.Second
)

// isMeteredPath reports whether the network link is metered at either end of the path to a node. The caller must hold g.mu.
func (g *Gossip) isMeteredPath(p *peer) bool { return g.metered || p.metered }

// spares reports whether memberlist must not open a stream to a node, because the network link is metered at either
// end or because gossip is idle. Each stream costs a TLS handshake.
func (g *Gossip) spares(nodeID string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[nodeID]
	return g.metered || ok && (p.metered || p.listed && g.isIdle())
}

// Check probes a node immediately. Without this call, the failure of a node with a metered link would not be
// detected.
func (g *Gossip) Check(nodeID string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[nodeID]; ok {
		g.suspect(p)
		p.recheckNow()
	}
}

// Online must be called when a session with the leader begins or ends. A node with a metered link then probes
// the other nodes, because it may have lost or regained its connection to some of them, and no manager can
// tell it that.
func (g *Gossip) Online(yes bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.online == yes {
		return
	}
	g.online = yes
	if !g.metered {
		return
	}
	for _, p := range g.peers {
		if !p.down && (!yes || p.Reachability != Alive) {
			g.suspect(p)
			p.recheckNow()
		}
	}
}

// pingedBy handles a received ping. A manager pings a metered node when it misses that node's heartbeats. The
// metered node then probes the other managers, because its session may be with a leader that has failed.
func (g *Gossip) pingedBy(sender string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	from, ok := g.peers[sender]
	if ok && from == g.ring.previous {
		g.previousPinged.Notify()
	}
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

// meteredProbeDelay returns the delay before the next probe of a node over a metered link, or done if no further
// probe is needed. The caller must hold g.mu.
func (g *Gossip) meteredProbeDelay(p *peer) (pause time.Duration, done bool) {
	silent := time.Since(p.Since)
	switch {
	// A metered node stops probing a DOWN node, because the managers will report when that node is back.
	case p.Reachability == Alive, g.metered && p.down:
		p.probing = false
		return 0, true
	case silent < 15*time.Second:
		return 2 * time.Second, false
	}
	return meteredPause, false
}
