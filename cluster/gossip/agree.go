package gossip

import (
	"net/netip"
	"time"
)

// Nodes tell each other which ones they cannot reach. So all of them probe a lost host at
// once, and the leader knows whether only its own path is broken.

const (
	// probeHelpers is how many other nodes are asked to probe an unreachable node too.
	// Every node that finds it unreachable asks others, so the suspicion reaches all at
	// once, even while packet loss keeps memberlist's queues full.
	probeHelpers = 8
	// askAfter is the number of unanswered rounds after which others are asked to probe a
	// node: in a large cluster, memberlist's news reaches the leader late.
	askAfter = 4
	// enoughAgree is how many other nodes have to find a host unreachable to be sure.
	enoughAgree = 2
)

// Lost returns since when a host has not answered this node, or zero if other nodes could
// reach it: then only the path from here is broken. sure is set if several nodes agree.
func (g *Gossip) Lost(nodeID string) (since time.Time, sure bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[nodeID]
	if !ok || p.Reachability != Unreachable {
		return time.Time{}, false
	}
	others := len(g.some(enoughAgree, func(o *peer) bool { return o != p }))
	switch agree := len(p.agree); {
	case others == 0:
		return p.since, false
	case agree == 0:
		return time.Time{}, false
	default:
		return p.since, agree >= others
	}
}

// pingMissed starts a probe if a message of memberlist says that a ping got no answer.
// memberlist's own suspicion comes later. Nodes that are far away never answer the pings
// of earlier releases in time.
func (g *Gossip) pingMissed(msg []byte) {
	id := missedPing(msg)
	if id == "" {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[id]; ok && p.trips.shortest() <= probeTimeout && !g.spared(p) {
		p.pinged = true
		g.suspect(p)
	}
}

// askEarly asks others, managers first, to probe a node that has not answered this one so
// far. Only the few nodes that know of a missed ping do: otherwise packet loss would make
// all nodes ask each other.
func (g *Gossip) askEarly(p *peer) {
	g.mu.Lock()
	var to []netip.AddrPort
	if p.pinged {
		to = g.some(probeHelpers, func(o *peer) bool { return o != p && o.manager })
		to = append(to, g.some(probeHelpers-len(to), func(o *peer) bool { return o != p && !o.manager })...)
	}
	g.mu.Unlock()
	g.tell(kindProbe, p.NodeID, to)
}

// asked handles another node's request to probe a node.
func (g *Gossip) asked(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[id]; ok {
		g.suspect(p)
	}
}

// requestProbes tells other nodes that this one finds a node unreachable: those that have
// said so themselves, and some that may not know it yet.
func (g *Gossip) requestProbes(p *peer) {
	g.mu.Lock()
	agree := g.some(len(p.agree), func(o *peer) bool { return p.agree[o.NodeID] })
	others := g.some(probeHelpers, func(o *peer) bool { return o != p })
	g.mu.Unlock()
	g.tell(kindAgree, p.NodeID, agree)
	g.tell(kindSuspect, p.NodeID, others)
}

// accused handles another node's message that it cannot reach a node.
func (g *Gossip) accused(sender, id string) {
	g.asked(id)
	g.agreed(sender, id)
	if g.Unreachable(id) {
		g.mu.Lock()
		to := g.some(1, func(o *peer) bool { return o.NodeID == sender })
		g.mu.Unlock()
		g.tell(kindAgree, id, to)
	}
}

// agreed records that another node finds a node unreachable, too.
func (g *Gossip) agreed(sender, id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[id]
	if !ok || !p.examined || p.agree[sender] {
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

// some returns the addresses of some nodes that are alive and not metered, in random order. The
// caller holds g.mu.
func (g *Gossip) some(most int, which func(*peer) bool) (to []netip.AddrPort) {
	for _, p := range g.peers {
		if len(to) == most {
			break
		}
		if p.Reachability == Alive && !g.spared(p) && which(p) {
			to = append(to, p.Addr)
		}
	}
	return to
}

// tell sends other nodes the ID of one.
func (g *Gossip) tell(k kind, id string, to []netip.AddrPort) {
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
