package gossip

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// peer holds the gossip state of another node. It is guarded by Gossip.mu.
type peer struct {
	Member
	seed netip.AddrPort // the peer's address according to the managers
	hint netip.AddrPort // the last address that the peer announced for itself

	manager, underlay, metered, down bool // These flags come from the managers' state.

	isOldRelease bool // true if the peer has announced that it does not know the heartbeat

	listed   bool       // true if memberlist considers the peer alive
	tried    bool       // true if the current memberlist instance has listed the peer or has tried to join it
	missed   bool       // true if the peer answered a probe while memberlist did not consider it alive
	direct   time.Time  // when the peer's daemon last answered this node directly
	trips    roundTrips // measured by pings
	tcpTrips roundTrips // measured by TCP probes
	stamps   pingNonces
	pongs    chan pong // delivers ping answers to the probe in progress
	silent   bool      // true if the peer did not answer within the time that a node in a LAN needs
	probing  bool      // true while a goroutine is probing the peer
	wake     notify.Chan
	moved    notify.Chan // notified when the peer's address may have changed

	pinged bool            // true if a routine ping to the peer, from this or another node, got no answer
	since  time.Time       // the start time of the probe that found the peer unreachable
	agree  map[string]bool // IDs of the other nodes that also find the peer unreachable
}

func (p *peer) currentReachability(g *Gossip) Reachability {
	g.mu.Lock()
	defer g.mu.Unlock()
	return p.Reachability
}

const (
	// maintainInterval is how often the list of peers is checked. Gossip.wake triggers an immediate check.
	maintainInterval = 250 * time.Millisecond
	// quietBase and quietRounds determine how long a peer may go without answering this node directly before
	// it is probed, even if other nodes can reach it. By then, several routine pings from this node must
	// have failed. memberlist considers a node alive if any node can reach it, but this node's traffic
	// depends on the direct path.
	quietBase   = 2 * time.Second
	quietRounds = 3
)

// maintainPeers keeps the list of peers up to date and probes suspected peers, until Run returns.
func (g *Gossip) maintainPeers() error {
	for {
		wanted, interval := g.cfg.Peers(), maintainInterval
		if g.stopMemberlistIfAlone(wanted) {
			interval = poll.Relaxed
		} else if err := g.restartMemberlist(g.cfg.Advertise(), g.wantsHeartbeat(wanted)); err != nil {
			return err
		}
		g.reconcilePeers(wanted, time.Now())
		g.noteTraffic()
		g.broadcastPing(time.Now())
		select {
		case <-poll.Next(interval):
		case <-g.wake:
		case <-g.ctx.Done():
			return nil
		}
	}
}

// stopMemberlistIfAlone reports whether no other node is known, and stops memberlist in that case. Its timers
// and the heartbeat would wake the daemon for nothing.
func (g *Gossip) stopMemberlistIfAlone(wanted []Peer) bool {
	isOther := func(p Peer) bool { return p.NodeID != g.cfg.NodeID }
	var unused *memberlistInstance
	g.mu.Lock()
	alone := len(g.peers) == 0 && !slices.ContainsFunc(wanted, isOther)
	g.alone = alone
	if alone {
		unused, g.list = g.list, nil
		clear(g.listPings)
	}
	g.mu.Unlock()
	unused.stop()
	return alone
}

// restartMemberlist starts memberlist with this node's address, and restarts it when the address or its timers change.
func (g *Gossip) restartMemberlist(addr netip.AddrPort, hasHeartbeat bool) error {
	if !usable(addr) {
		return nil // An interface that briefly has no IP address does not count as an address change.
	}
	old := g.current()
	if old != nil {
		switch {
		case old.transport.addr != addr:
			g.log.Info("this node's address changed", zap.Stringer("from", old.transport.addr), zap.Stringer("to", addr))
		case old.hasHeartbeat != hasHeartbeat:
			g.log.Debug("changing memberlist's timers", zap.Bool("slow", hasHeartbeat))
		default:
			return nil
		}
		old.stop()
		g.mu.Lock()
		clear(g.listPings) // The new memberlist instance reuses the same ping sequence numbers.
		for _, p := range g.peers {
			p.listed, p.tried = false, false
		}
		g.mu.Unlock()
	}
	list, err := g.newMemberlistInstance(addr, hasHeartbeat)
	if err != nil {
		return fmt.Errorf("start gossip on %s: %w", addr, err)
	}
	g.mu.Lock()
	g.list, g.moved = list, time.Now()
	g.mu.Unlock()
	return nil
}

// reconcilePeers reconciles the local list of peers with the managers' list of nodes, and starts probes where needed.
func (g *Gossip) reconcilePeers(wanted []Peer, now time.Time) {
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
		if news && g.isMeteredPath(p) {
			g.suspect(p)
			p.recheckNow()
		}
	}
	quiet := quietBase + time.Duration(quietRounds*len(g.peers))*probeInterval
	g.updateRing()
	if g.ring.next != nil {
		quiet += keepPathInterval
	}
	for id, p := range g.peers {
		switch {
		case !g.cfg.Admit(id):
			delete(g.peers, id)
			g.changed()
			p.recheckNow()
		case g.isMeteredPath(p):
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
		if g.alone {
			g.wake.Notify()
		}
	}
	return p
}

// suspect starts probing a node. The caller holds g.mu.
func (g *Gossip) suspect(p *peer) {
	if g.startProbe(p) {
		g.log.Debug("probing node", zap.String("node", p.NodeID))
	}
}

// startProbe starts probing a node, unless a probe is already running. The caller holds g.mu.
func (g *Gossip) startProbe(p *peer) (started bool) {
	if p.probing || g.over {
		return false
	}
	p.probing = true
	g.wg.Go(func() { g.probeUntilAlive(p) })
	return true
}

// recheckNow cuts short the delay before the next probe of the peer.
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

// joined handles memberlist's report that a node is alive. The report is trusted if the node's reachability
// is still unknown. A node that was found to be down must first answer a probe from this node.
func (g *Gossip) joined(id string, addr netip.AddrPort) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peer(id)
	p.listed, p.tried = true, true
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
		if !g.isMeteredPath(p) {
			g.suspect(p)
		}
	}
}

// hint handles the address that a node announces for itself. The address is used only after the node has
// answered a probe at that address.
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

// broadcastPing broadcasts a ping on this node's network segments while any node is unreachable, so that
// nodes whose IP addresses changed at the same time can find each other. Every receiver answers, so the
// interval between broadcasts grows over time. No broadcast is needed for nodes in the WireGuard network,
// because their addresses never change.
func (g *Gossip) broadcastPing(now time.Time) {
	// Check this node's own setting, because the peers are not known to be in the WireGuard network until the
	// managers' state has arrived.
	if g.cfg.Underlay {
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
	packet, err := g.keys.seal(kindPing, g.cfg.NodeID, pingBody{rand.Uint64(), list.transport.addr}.encode())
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
