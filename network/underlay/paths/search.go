package paths

import (
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// keepalive is the longest time that the path to a relay may stay idle. NATs drop an idle mapping after
	// 30 seconds or more.
	keepalive = 25 * time.Second
	// activeFor is how long the search for a path to a peer continues after the last packet was sent to that peer.
	activeFor = 10 * time.Second
	// confirmEvery is how often a path in use is checked even though packets are arriving, because the path
	// may fail in one direction only.
	confirmEvery = 5 * time.Second
	// These are the maximum pauses between the rounds of a path search. lostPause applies during the first
	// minute without any path, and longLostPause after that. detourPause and meteredPause apply to the search
	// for a direct path while an indirect path works.
	lostPause, longLostPause = time.Second, 4 * time.Second
	detourPause              = time.Minute
	meteredPause             = time.Hour
	// relaysPerRound is the maximum number of relays that are tried in one search round. othersPerRound is
	// the number of additional nodes that are tried as relays if those do not help.
	relaysPerRound, othersPerRound = 7, 3

	busyTick, idleTick = 25 * time.Millisecond, time.Second
)

// search holds the progress of the search for a path, or a better path, to a peer.
type search struct {
	used   time.Time // when the last packet was sent to the peer
	rounds int
	next   time.Time // when the next search round is due
	lost   time.Time // since when no path has worked; zero if a path works
	noUDP  time.Time // since when no direct path has worked; zero if a direct path works
}

// restart restarts the search immediately and resets its backoff.
func (s *search) restart(now time.Time) { s.rounds, s.next = 0, now }

// Tick sends the connectivity checks that are due. It returns the actions that the caller must apply to the
// WireGuard device, in order, and the delay until the next call.
func (t *Table) Tick(now time.Time) (actions []Action, pause time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	pause = idleTick
	if t.home != nil && !t.home.hop().works(now) {
		t.home = nil
	}
	for _, p := range t.relays {
		t.active[p] = true
	}
	for p := range t.active {
		pause = min(pause, max(busyTick, t.step(now, p)))
	}
	maps.DeleteFunc(t.checks, func(_ transaction, c check) bool { return now.Sub(c.sent) > answerTime })
	actions, t.actions = t.actions, nil
	return actions, pause
}

// kept reports whether the path to a peer is kept alive even without traffic.
func (t *Table) kept(p *peer) bool { return p.Relay && (!t.metered || t.home == nil || t.home == p) }

// step performs the checks that are due for a peer, and returns the time until more checks may be due.
func (t *Table) step(now time.Time, p *peer) (pause time.Duration) {
	t.choose(now, p)
	w, pause := p.current, idleTick
	if w.works(now) {
		pause = t.checkOverdueReply(now, w)
		silence := min(now.Sub(w.answered), now.Sub(w.carried))
		if w.open > 0 || t.kept(p) && silence >= keepalive {
			t.suspect(now, w)
			pause = 0
		}
		// Keep checking the MTU for a while after the last large packet, because a sender whose packets are
		// lost backs off for longer and longer.
		if w.takesAll && now.Sub(w.large) < 2*widthEvery {
			t.probe(now, w)
			pause = min(pause, w.probeAt.Sub(now))
		}
	}
	if !t.kept(p) && now.Sub(p.used) > activeFor {
		if pause > 0 {
			p.lost, p.noUDP = time.Time{}, time.Time{}
			delete(t.active, p)
		}
		return pause
	}
	if t.retryHandshake(now, p) {
		pause = 0
	}
	if p.note(now); p.noUDP.IsZero() {
		return pause
	}
	if !now.Before(p.next) {
		t.round(now, p)
	}
	return min(pause, p.next.Sub(now))
}

// note records since when a peer has had no path, and since when it has had no direct path. Losing either one
// restarts the search.
func (p *peer) note(now time.Time) {
	since := func(t *time.Time, holds bool) {
		if !holds {
			*t = time.Time{}
		} else if t.IsZero() {
			*t = now
			p.restart(now)
		}
	}
	works := p.current.works(now)
	if works && !p.lost.IsZero() {
		p.restart(now) // A relayed path has just started to work and may have brought new addresses of the peer.
	}
	since(&p.lost, !works)
	since(&p.noUDP, !works || p.current.kind != api.PathDirect)
}

// choose selects the best of the paths that have answered recently. A failed path stays selected until
// another path is available, because the failed path may recover first.
func (t *Table) choose(now time.Time, p *peer) {
	was := p.current
	for _, w := range p.paths {
		fresh := w.open == 0 && now.Sub(w.answered) < time.Second+4*w.rtt
		if fresh && (!p.current.works(now) || w.better(now, p.current) || t.followsPeer(now, w)) {
			p.current = w
		}
	}
	if p.current != was {
		p.current.waiting, p.current.awaited = time.Time{}, time.Time{}
	}
}

// followsPeer reports whether this node should switch to a direct path because the peer sends on it. If two nodes
// use different paths, nothing comes back on either path, and both nodes keep checking. Only the node with the
// higher IP address in the WireGuard network follows, or the two could swap their paths forever.
func (t *Table) followsPeer(now time.Time, w *path) bool {
	current := w.peer.current
	if w.kind != api.PathDirect || current.kind != api.PathDirect || t.self.Addr().Less(w.peer.Addr) {
		return false
	}
	isUsedByPeer := w.lastReceived.After(current.lastReceived) && now.Sub(w.lastReceived) < time.Second
	return isUsedByPeer && !current.better(now, w)
}

// round sends a connectivity check on every path that could be better than the current path.
func (t *Table) round(now time.Time, p *peer) {
	for _, a := range p.Endpoints {
		t.direct(now, p, a)
	}
	t.forget(p, func(w *path) bool {
		return w != p.current && w.kind != api.PathTCP && now.Sub(w.named) > forgetAfter
	})
	keys, longest := []Key{p.key}, detourPause
	switch {
	case !p.lost.IsZero():
		for _, r := range t.relaysFor(now, p) {
			p.through(now, r)
			if hop := r.hop(); hop.open == 0 && hop.answered.Before(p.lost) {
				t.suspect(now, hop) // Check the path to the relay too, because this node's own address may have changed.
			}
		}
		if keys, longest = p.Keys, lostPause; now.Sub(p.lost) > time.Minute {
			longest = longLostPause
		}
	case t.metered:
		longest = meteredPause
	}
	for _, w := range p.paths {
		if w.kind != api.PathRelay || w == p.current || !p.lost.IsZero() && w.named.Equal(now) {
			t.ask(now, w, keys...)
		}
	}
	p.next = now.Add(reconcile.Delay(repeatAfter, longest, p.rounds-2))
	p.rounds++
}

// relaysFor returns the nodes that a search round uses to relay a check to a peer. If there are many relays,
// each round uses a different subset.
func (t *Table) relaysFor(now time.Time, to *peer) (out []*peer) {
	add := func(p *peer) {
		if p != to && p.hop() != nil && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	for i := 0; i < len(t.relays) && len(out) < relaysPerRound; i++ {
		add(t.relays[(to.rounds*relaysPerRound+i)%len(t.relays)])
	}
	if to.rounds < 3 {
		return out
	}
	most := len(out) + othersPerRound
	for p := range t.active { // Map iteration gives a random order.
		if len(out) == most {
			break
		}
		if p.current.works(now) {
			add(p)
		}
	}
	return out
}

// suspect sends a connectivity check on a path that may have failed, unless one was just sent. For the
// current path, Tick repeats the check until the path answers or is considered failed.
func (t *Table) suspect(now time.Time, w *path) {
	if now.Sub(w.asked) < repeatAfter {
		return
	}
	if w.open == 0 {
		defer t.net.Wake()
	}
	t.active[w.peer] = true
	t.ask(now, w, w.peer.key)
}

// recheck checks all paths in use. It is called after this node's address or key has changed.
func (t *Table) recheck(now time.Time) {
	for p := range t.active {
		p.restart(now)
		if p.current != nil {
			t.ask(now, p.current, p.key)
		}
	}
	t.net.Wake()
}

// use records that a packet is being sent to a peer. It checks the path if nothing has been received on it
// for a while.
func (t *Table) use(now time.Time, p *peer) {
	if now.Sub(p.used) > activeFor/2 {
		t.active[p] = true
		t.net.Wake()
	}
	lastSent := p.used
	p.used = now
	w := p.current
	if w == nil {
		return
	}
	if w.waiting.IsZero() {
		w.waiting = now
	}
	unanswered := now.Sub(w.waiting) > 2*repeatAfter+2*w.rtt
	metered := t.metered || p.Metered
	switch {
	case w.open > 0:
	case !metered && now.Sub(w.answered) > confirmEvery:
		t.suspect(now, w)
	case unanswered && !metered && w.mayAwaitReply(lastSent):
		t.awaitReply(now, w)
	case unanswered:
		t.suspect(now, w)
	}
}

// received records that a packet has come in on a path.
func (w *path) received(now time.Time) {
	w.lastReceived, w.awaited = now, time.Time{}
	if !w.waiting.IsZero() {
		w.waiting, w.carried = time.Time{}, now
	}
}
