package paths

import (
	"maps"
	"slices"
	"time"

	"shoal/internal/api"
)

const (
	// keepalive is the longest silence on the path to a relay. NATs forget a mapping after 30 s or more.
	keepalive = 25 * time.Second
	// activeFor is how long after its last packet a path to a peer is looked for.
	activeFor = 10 * time.Second
	// confirmEvery is how often a path in use is checked although packets come in: it may fail one way.
	confirmEvery = 5 * time.Second
	// The longest pauses between the rounds of a search: without any path, in the first minute and later;
	// and for a direct one, while another works.
	lostPause, longLostPause = time.Second, 4 * time.Second
	detourPause              = time.Minute
	meteredPause             = time.Hour
	// relaysPerRound bounds the relays that are tried at a time, and othersPerRound the further nodes that
	// are tried if these do not help.
	relaysPerRound, othersPerRound = 7, 3

	busyTick, idleTick = 25 * time.Millisecond, time.Second
)

// search is the progress of looking for a path to a peer, or for a better one.
type search struct {
	used   time.Time // when the last packet was sent to it
	rounds int
	next   time.Time // of the next round
	lost   time.Time // since when no path works; zero if one does
	noUDP  time.Time // the same for direct paths
}

// hurry makes a search begin anew.
func (s *search) hurry(now time.Time) { s.rounds, s.next = 0, now }

// Tick sends the checks that are due. It returns what the caller must do to the WireGuard device, in order,
// and when to call again.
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

// kept reports whether the path to a peer stays open without traffic.
func (t *Table) kept(p *peer) bool { return p.Relay && (!t.metered || t.home == nil || t.home == p) }

// step does what is due for a peer, and returns the time until more may be.
func (t *Table) step(now time.Time, p *peer) (pause time.Duration) {
	t.choose(now, p)
	w, pause := p.current, idleTick
	if w.works(now) {
		silence := min(now.Sub(w.answered), now.Sub(w.carried))
		if w.open > 0 || t.kept(p) && silence >= keepalive {
			t.suspect(now, w)
			pause = 0
		}
		if w.takesAll && now.Sub(w.large) < 2*widthEvery { // senders whose packets vanish pause ever longer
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

// note records since when a peer has no path, and no direct one. Each loss begins a search.
func (p *peer) note(now time.Time) {
	since := func(t *time.Time, holds bool) {
		if !holds {
			*t = time.Time{}
		} else if t.IsZero() {
			*t = now
			p.hurry(now)
		}
	}
	works := p.current.works(now)
	if works && !p.lost.IsZero() {
		p.hurry(now) // a relay has brought news of the peer
	}
	since(&p.lost, !works)
	since(&p.noUDP, !works || p.current.kind != api.PathDirect)
}

// choose takes the best of the paths that have just answered. A path that has failed stays until there is
// another: it may come back first.
func (t *Table) choose(now time.Time, p *peer) {
	was := p.current
	for _, w := range p.paths {
		fresh := w.open == 0 && now.Sub(w.answered) < time.Second+4*w.rtt
		if fresh && (!p.current.works(now) || w.better(now, p.current)) {
			p.current = w
		}
	}
	if p.current != was {
		p.current.waiting = time.Time{}
	}
}

// round checks every path that may be better than the present one.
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
				t.suspect(now, hop) // this node may have moved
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
	p.next = now.Add(min(repeatAfter<<min(max(0, p.rounds-2), 16), longest))
	p.rounds++
}

// relaysFor returns the nodes that a round asks to pass on a check. Where there are many, rounds take turns.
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
	for p := range t.active { // in random order
		if len(out) == most {
			break
		}
		if p.current.works(now) {
			add(p)
		}
	}
	return out
}

// suspect checks a path, unless that has just been done. Tick repeats it for the current one until it answers
// or is late.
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

// recheck checks all paths in use, after something has changed here.
func (t *Table) recheck(now time.Time) {
	for p := range t.active {
		p.hurry(now)
		if p.current != nil {
			t.ask(now, p.current, p.key)
		}
	}
	t.net.Wake()
}

// use records that a packet is sent to a peer. It suspects the path if nothing has come back for a while.
func (t *Table) use(now time.Time, p *peer) {
	if now.Sub(p.used) > activeFor/2 {
		t.active[p] = true
		t.net.Wake()
	}
	p.used = now
	w := p.current
	if w == nil {
		return
	}
	if w.waiting.IsZero() {
		w.waiting = now
	}
	unanswered := now.Sub(w.waiting) > 2*repeatAfter+2*w.rtt
	if w.open == 0 && (unanswered || !t.metered && !p.Metered && now.Sub(w.answered) > confirmEvery) {
		t.suspect(now, w)
	}
}

// received records that a packet has come in on a path.
func (w *path) received(now time.Time) {
	if !w.waiting.IsZero() {
		w.waiting, w.carried = time.Time{}, now
	}
}
