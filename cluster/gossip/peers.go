package gossip

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"

	"shoal/internal/notify"
)

// peer is another node. Gossip.mu guards it.
type peer struct {
	Member
	seed netip.AddrPort // the address that the managers know
	hint netip.AddrPort // the last address that the node itself gave

	manager, underlay, metered, down bool // as the managers say

	listed   bool      // alive for memberlist
	tried    bool      // listed, or joined by us, since the current memberlist started
	missed   bool      // answered while it was not listed
	direct   time.Time // when its daemon last answered this node directly
	trips    roundTrips
	stamps   stamps
	pongs    chan pong // for the probe in progress
	silent   bool      // it has not answered in the time that a node in a LAN needs
	examined bool      // a goroutine is probing it
	wake     notify.Chan
	moved    notify.Chan // it may have another address

	pinged bool            // memberlist's ping of it got no answer, here or elsewhere
	since  time.Time       // when the probe began that found it unreachable
	agree  map[string]bool // other nodes that find it unreachable
}

func (p *peer) is(g *Gossip) Reachability {
	g.mu.Lock()
	defer g.mu.Unlock()
	return p.Reachability
}

const (
	// maintainInterval is how often the peers are checked; wake triggers a check at
	// once.
	maintainInterval = 250 * time.Millisecond
	// A node that only others reach is probed after this time without an answer to
	// this node: then several memberlist probes from here must have failed.
	// memberlist considers a node alive if any node reaches it, but our traffic
	// uses our own path.
	quietBase   = 2 * time.Second
	quietRounds = 3
)

// maintainPeers keeps the list of peers up to date until Run ends, and probes
// suspected ones.
func (g *Gossip) maintainPeers() error {
	tick := time.NewTicker(maintainInterval)
	defer tick.Stop()
	for {
		if err := g.restartMemberlist(g.cfg.Advertise()); err != nil {
			return err
		}
		g.review(g.cfg.Peers(), time.Now())
		g.broadcastPing(time.Now())
		select {
		case <-tick.C:
		case <-g.wake:
		case <-g.ctx.Done():
			return nil
		}
	}
}

// restartMemberlist starts memberlist with the node's address, and again when that
// changes.
func (g *Gossip) restartMemberlist(addr netip.AddrPort) error {
	old := g.current()
	if !usable(addr) || old != nil && old.transport.addr == addr {
		return nil // an interface that briefly has no address is not a move
	}
	if old != nil {
		g.log.Info("this node's address changed", zap.Stringer("from", old.transport.addr), zap.Stringer("to", addr))
		old.stop()
		g.mu.Lock()
		clear(g.listPings) // the next memberlist uses the same numbers
		for _, p := range g.peers {
			p.listed, p.tried = false, false
		}
		g.mu.Unlock()
	}
	list, err := g.newMemberlistInstance(addr)
	if err != nil {
		return fmt.Errorf("gossip at %s: %w", addr, err)
	}
	g.mu.Lock()
	g.list, g.moved = list, time.Now()
	g.mu.Unlock()
	return nil
}

// review compares the managers' list of nodes with ours.
func (g *Gossip) review(wanted []Peer, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.metered = slices.ContainsFunc(wanted, func(w Peer) bool { return w.NodeID == g.cfg.NodeID && w.Metered })
	maps.DeleteFunc(g.listPings, func(_ uint32, p listPing) bool { return now.Sub(p.sent) > maxRoundTrip })
	for _, w := range wanted {
		if w.NodeID == g.cfg.NodeID || !g.cfg.Admit(w.NodeID) {
			continue
		}
		p := g.peer(w.NodeID)
		w.Addr = g.reach(w.NodeID, w.Addr)
		if p.Reachability == Unreachable && p.seed != w.Addr {
			p.recheckNow()
		}
		news := p.down != w.Down || p.seed != w.Addr
		p.seed, p.manager, p.underlay, p.metered, p.down = w.Addr, w.Manager, w.Underlay, w.Metered, w.Down
		if news && g.spared(p) {
			g.suspect(p)
			p.recheckNow()
		}
	}
	quiet := quietBase + time.Duration(quietRounds*len(g.peers))*probeInterval
	for id, p := range g.peers {
		switch {
		case !g.cfg.Admit(id):
			delete(g.peers, id)
			g.changed()
			p.recheckNow()
		case g.spared(p):
		case !p.listed || now.Sub(p.direct) > quiet:
			g.suspect(p)
		}
	}
}

// peer returns a peer, and creates it if necessary. The caller holds g.mu.
func (g *Gossip) peer(id string) *peer {
	p, ok := g.peers[id]
	if !ok {
		p = &peer{Member: Member{NodeID: id}, wake: notify.NewChan(), moved: notify.NewChan(), stamps: newStamps(), pongs: make(chan pong, 1)}
		g.peers[id] = p
	}
	return p
}

// suspect starts probing a node. The caller holds g.mu.
func (g *Gossip) suspect(p *peer) {
	if p.examined || g.over {
		return
	}
	p.examined = true
	g.log.Debug("probing node", zap.String("node", p.NodeID))
	g.wg.Go(func() { g.probeUntilAlive(p) })
}

// recheckNow ends the pause before the next recheck.
func (p *peer) recheckNow() {
	p.wake.Notify()
}

// setReachability records a node's reachability and address. The caller holds g.mu.
func (g *Gossip) setReachability(p *peer, v Reachability, addr netip.AddrPort) {
	if usable(addr) && addr != p.Addr {
		if p.Addr.IsValid() {
			g.log.Info("node's address changed", zap.String("node", p.NodeID), zap.Stringer("from", p.Addr), zap.Stringer("to", addr))
		}
		p.Addr = addr
		g.changed()
	}
	if v == p.Reachability {
		return
	}
	if p.Reachability != Unknown || v != Alive {
		g.log.Info("node is "+v.String(), zap.String("node", p.NodeID), zap.Stringer("addr", p.Addr), zap.Stringer("was", p.Reachability))
	}
	p.Reachability, p.Since = v, time.Now()
	if v == Unreachable {
		g.lost = p.Since
	}
	g.changed()
}

// joined handles memberlist's report that a node is alive. It is accepted for an
// unknown node; a node that was found down must answer us first.
func (g *Gossip) joined(id string, addr netip.AddrPort, meta string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peer(id)
	p.listed, p.tried = true, true
	if p.Meta != meta {
		p.Meta = meta
		g.changed()
	}
	if p.Reachability == Unknown {
		p.direct = time.Now()
		g.setReachability(p, Alive, addr)
	}
	if p.Addr != addr {
		p.hint = addr
		g.suspect(p)
	}
	p.moved.Notify()
	p.recheckNow()
}

// unlisted handles memberlist's report that a node is dead.
func (g *Gossip) unlisted(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p, ok := g.peers[id]; ok {
		p.listed = false
		if !g.spared(p) {
			g.suspect(p)
		}
	}
}

// hint handles the address that a node gives for itself. It counts only after the
// node has answered there.
func (g *Gossip) hint(id string, addr netip.AddrPort) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peer(id)
	if p.Addr == addr && p.Reachability == Alive {
		return
	}
	p.hint = addr
	p.moved.Notify()
	g.suspect(p)
	p.recheckNow()
}

// broadcastPing sends a ping to this node's network segments while any node is
// unreachable, so that nodes that moved at the same time find each other. Every
// receiver answers, so the interval grows with time. Addresses in the WireGuard
// network never change.
func (g *Gossip) broadcastPing(now time.Time) {
	if g.cfg.Underlay { // until the managers' state has arrived, this node's peers are not known to be in that network
		return
	}
	g.mu.Lock()
	list, missing := g.list, false
	for _, p := range g.peers {
		missing = missing || !p.underlay && (p.Reachability == Unreachable || p.Reachability == Unknown && p.silent)
	}
	since := now.Sub(g.lost)
	if d := now.Sub(g.moved); d < since {
		since = d
	}
	due := missing && !g.metered && list != nil && now.Sub(g.called) >= broadcastInterval(since)
	if due {
		g.called = now
	}
	g.mu.Unlock()
	if !due {
		return
	}
	packet, err := g.keys.seal(kindPing, g.cfg.NodeID, call{rand.Uint64(), list.transport.addr}.encode())
	if err == nil {
		g.net.Broadcast(packet)
	}
}

func broadcastInterval(since time.Duration) time.Duration {
	switch {
	case since < 30*time.Second:
		return 2 * time.Second
	case since < 10*time.Minute:
		return 15 * time.Second
	default:
		return time.Minute
	}
}
