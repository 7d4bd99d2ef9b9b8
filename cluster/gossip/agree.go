package gossip

import (
	"net/netip"
	"time"
)

// Nodes tell each other which nodes they cannot reach. All nodes therefore probe a failed host at the same
// time, and the leader can tell whether only its own network path to the host is broken.

const (
	// probeHelpers is how many other nodes are asked to also probe an unreachable node. Every node that finds
	// the node unreachable asks further nodes, so the suspicion spreads to all nodes immediately, even while
	// packet loss keeps memberlist's queues full.
	probeHelpers = 8
	// askAfter is the number of unanswered probe rounds after which other nodes are asked to probe the same
	// node. This is needed because in a large cluster, memberlist's updates reach the leader late.
	askAfter = 4
	// enoughAgree is how many other nodes must also find a host unreachable to confirm its failure.
	enoughAgree = 2
)

// Lost returns the time since which a host has not answered this node. It returns zero if other nodes could
// still reach the host, because then only the network path from this node is broken. sure is true if several
// nodes agree that the host is unreachable.
func (g *Gossip) Lost(nodeID string) (since time.Time, sure bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[nodeID]
	if !ok || p.Reachability != Unreachable {
		return time.Time{}, false
	}
	others := len(g.pickAlivePeers(enoughAgree, func(o *peer) bool { return o != p }))
	switch agree := len(p.agree); {
	case others == 0 && g.hasUnknownPeer():
		return time.Time{}, false
	case others == 0:
		return p.since, false
	case agree == 0:
		return time.Time{}, false
	default:
		return p.since, agree >= others
	}
}

// hasUnknownPeer reports whether some node has neither answered nor been probed since this daemon started. Until that
// probe ends, one lost host cannot be told apart from a failure of this node's own network. The caller must hold g.mu.
func (g *Gossip) hasUnknownPeer() bool {
	for _, p := range g.peers {
		if p.Reachability == Unknown && !g.isMeteredPath(p) {
			return true
		}
	}
	return false
}

// pingMissed starts a probe if a memberlist message shows that a ping got no answer, which is earlier than
// memberlist itself would suspect the node. It skips nodes with a long round-trip time, because their
// answers can arrive after memberlist's timeout.
func (g *Gossip) pingMissed(msg []byte) {
	id := missedPing(msg)
	if id == "" {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[id]; ok && p.trips.shortest() <= probeTimeout && !g.isMeteredPath(p) {
		p.pinged = true
		g.suspect(p)
	}
}

// askEarly asks other nodes, managers first, to probe a node that has not yet answered this node's probe.
// Only the few nodes that know of a missed ping send this request, and only if the node's kernel has not answered
// either. Otherwise packet loss would make all nodes of a large cluster send requests to each other. In a ring or with
// the heartbeat, memberlist spreads no suspicion in time, so there every node passes the request on.
func (g *Gossip) askEarly(p *peer, hasKernelAnswered bool) {
	g.mu.Lock()
	passesOn := g.ring.next != nil || g.list != nil && g.list.hasHeartbeat
	var to []netip.AddrPort
	if p.pinged && (passesOn || !hasKernelAnswered) {
		to = g.pickAlivePeers(probeHelpers, func(o *peer) bool { return o != p && o.manager })
		to = append(to, g.pickAlivePeers(probeHelpers-len(to), func(o *peer) bool { return o != p && !o.manager })...)
	}
	if passesOn && p.Reachability == Alive && !g.isMeteredPath(p) {
		g.endIdleness()
		if !p.pinged {
			to = g.pickAlivePeers(probeHelpers, func(o *peer) bool { return o != p })
		}
	}
	g.mu.Unlock()
	g.sendNodeID(kindProbe, p.NodeID, to)
}

// handleProbeRequest handles another node's request to probe a node.
func (g *Gossip) handleProbeRequest(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[id]; ok {
		g.suspect(p)
	}
}

// requestProbes tells other nodes that this node cannot reach a peer. It notifies the nodes that have already
// reported the same, and some other nodes that may not know yet.
func (g *Gossip) requestProbes(p *peer) {
	g.mu.Lock()
	agree := g.pickAlivePeers(len(p.agree), func(o *peer) bool { return p.agree[o.NodeID] })
	others := g.pickAlivePeers(probeHelpers, func(o *peer) bool { return o != p })
	g.mu.Unlock()
	g.sendNodeID(kindAgree, p.NodeID, agree)
	g.sendNodeID(kindSuspect, p.NodeID, others)
}

// handleUnreachableReport handles a report from another node that it cannot reach the node with the given ID.
func (g *Gossip) handleUnreachableReport(sender, id string) {
	g.handleProbeRequest(id)
	g.recordAgreement(sender, id)
	if g.Unreachable(id) {
		g.mu.Lock()
		to := g.pickAlivePeers(1, func(o *peer) bool { return o.NodeID == sender })
		g.mu.Unlock()
		g.sendNodeID(kindAgree, id, to)
	}
}

// recordAgreement records that the sender also finds the node with the given ID unreachable.
func (g *Gossip) recordAgreement(sender, id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[id]
	if !ok || !p.probing || p.agree[sender] {
		return
	}
	if p.agree == nil {
		p.agree = map[string]bool{}
	}
	p.agree[sender] = true
	if len(p.agree) <= enoughAgree {
		g.changed()
	}
}

// pickAlivePeers returns, in random order, the addresses of a limited number of nodes that match the filter, are alive,
// and are not behind a metered link. The caller must hold g.mu.
func (g *Gossip) pickAlivePeers(most int, which func(*peer) bool) (to []netip.AddrPort) {
	for _, p := range g.peers {
		if len(to) == most {
			break
		}
		if p.Reachability == Alive && !g.isMeteredPath(p) && which(p) {
			to = append(to, p.Addr)
		}
	}
	return to
}

// sendNodeID sends other nodes a packet of the given kind that contains a node ID.
func (g *Gossip) sendNodeID(k kind, id string, to []netip.AddrPort) {
	if len(to) == 0 {
		return
	}
	packet, err := g.keys.seal(k, g.cfg.NodeID, []byte(id))
	if err != nil {
		return
	}
	for _, addr := range to {
		_ = g.net.Write(packet, addr)
	}
}
