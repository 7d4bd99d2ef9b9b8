package gossip

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

// A full probe asks a suspected node and its kernel, in several rounds.
//
// At 30% loss, one ping or one TCP probe goes unanswered with probability 1-0.7² =
// 0.51. For 20 pings and 9 TCP probes that makes 0.51^29, one in 300 million: half
// a second without any answer is not packet loss. The 20 pings alone all fail once in
// 700,000 probes, which 50 nodes run in minutes. So each round has two pings after
// the kernel has answered, and a false DaemonDown is one in 150 million.
const (
	round      = 25 * time.Millisecond
	rounds     = 20
	knockFrom  = 3 // TCP probes begin after the first rounds, which are enough for nearly all nodes
	knockEvery = 2
	maxKnocks  = 3 * rounds / knockEvery // concurrently, for up to three addresses
	// late is the delay from which a round does not count: this daemon was stopped
	// or got no CPU, and so did not receive either.
	late = 3 * round
	// recheckTimeout is the length of the single round with which a node is checked
	// again that is already known to be down.
	recheckTimeout = 200 * time.Millisecond
)

// pong is an answer to one of our pings.
type pong struct {
	addr netip.AddrPort
	sent time.Time // of the ping
}

// probeResult is the result of a probe.
type probeResult struct {
	daemon bool // the daemon answered
	host   bool // the kernel answered
	addr   netip.AddrPort
	began  time.Time
}

func (f probeResult) verdict() Reachability {
	switch {
	case f.daemon:
		return Alive
	case f.host:
		return DaemonDown
	default:
		return Unreachable
	}
}

// probe probes a node at every address that it may have. It ends early only if the daemon answers.
func (g *Gossip) probe(ctx context.Context, p *peer, pace pace) probeResult {
	f := probeResult{began: time.Now()}

	var knocks sync.WaitGroup
	defer knocks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	doors := make(chan struct{}, 1)
	standing := make(chan struct{}, maxKnocks)
	knock := func(addr netip.AddrPort) {
		select {
		case standing <- struct{}{}:
		default: // this daemon is always late, so the rounds do not end
			return
		}
		knocks.Go(func() {
			defer func() { <-standing }()
			ctx, cancel := context.WithTimeout(ctx, pace.knock)
			defer cancel()
			if g.net.ProbeTCP(ctx, addr) {
				select {
				case doors <- struct{}{}:
				default:
				}
			}
		})
	}

	timer := time.NewTimer(pace.first)
	defer timer.Stop()
	var addrs []netip.AddrPort
	ask := func(knocking bool) {
		addrs = g.addresses(p)
		for _, addr := range addrs {
			g.ping(p, addr)
			if f.host {
				g.ping(p, addr) // only pings can still tell Alive from DaemonDown
			} else if knocking {
				knock(addr)
			}
		}
	}
	for silent := 0; silent < pace.rounds; {
		if silent == askAfter && !f.host {
			g.askEarly(p)
		}
		if silent == rounds-1 {
			g.noteSilence(p)
		}
		ask(pace.rounds == 1 || silent >= knockFrom && silent%knockEvery == knockFrom%knockEvery)
		wait, began := pace.wait(silent), time.Now()
		timer.Reset(wait)
		for waiting := true; waiting; {
			select {
			case a := <-p.pongs:
				if !a.sent.Before(f.began) {
					f.daemon, f.addr = true, a.addr
					return f
				}
			case <-p.moved:
				if !slices.Equal(addrs, g.addresses(p)) { // it has moved, and this round may be long
					ask(false)
				}
			case <-doors:
				f.host = true
			case <-timer.C:
				waiting = false
			case <-ctx.Done():
				return f
			}
		}
		if time.Since(began) <= wait+late {
			silent++
		}
	}
	return f
}

// pace returns the timing of a full probe of a node, or of a recheck.
func (g *Gossip) pace(p *peer, thorough bool) pace {
	g.mu.Lock()
	defer g.mu.Unlock()
	full := paceOf(p.link(), p.trips.n == 0 && p.Reachability != DaemonDown || g.spared(p))
	if thorough {
		return full
	}
	return full.recheck(p.link())
}

// noteSilence has this node look for nodes that moved, while it still waits for one that may
// only be far away.
func (g *Gossip) noteSilence(p *peer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.silent = true
}

// answered passes a pong to the node's probe. A replayed pong is dropped.
func (g *Gossip) answered(sender string, c call) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[sender]
	if !ok {
		return
	}
	sent, ok := p.stamps.accept(c.nonce)
	if !ok {
		return
	}
	g.measured(p, sent)
	select {
	case <-p.pongs: // the newest counts
	default:
	}
	p.pongs <- pong{c.addr, sent}
}

// probeUntilAlive probes one node from the first suspicion until the node is alive.
func (g *Gossip) probeUntilAlive(p *peer) {
	thorough := true
	for {
		f := g.probe(g.ctx, p, g.pace(p, thorough))
		if g.ctx.Err() != nil {
			return
		}
		v, was := f.verdict(), p.is(g)
		if !thorough && v == Unreachable && was != Unreachable {
			thorough = true // one unanswered recheck is no proof
			continue
		}
		pause, done := g.judge(p, v, f)
		if v == Unreachable && was != Unreachable {
			g.requestProbes(p)
		}
		if done {
			return
		}
		thorough = v == Alive // takes only one round if the node is still alive
		select {
		case <-time.After(pause):
		case <-p.wake:
		case <-g.ctx.Done():
			return
		}
	}
}

// judge records the result of a probe. It returns when to probe again, or done if
// that is not necessary.
func (g *Gossip) judge(p *peer, v Reachability, f probeResult) (pause time.Duration, done bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.peers[p.NodeID] != p { // removed meanwhile
		p.examined = false
		return 0, true
	}
	if v == Unreachable && p.Reachability != Unreachable {
		p.since = f.began
	}
	if v != Unreachable {
		p.pinged, p.agree = false, nil
	}
	g.setReachability(p, v, f.addr)
	if g.spared(p) {
		if v == Alive {
			p.hint = netip.AddrPort{}
		}
		return g.sparedPause(p)
	}
	if v != Alive {
		p.missed = false
		return pauseAfter(time.Since(p.Since)), false
	}
	p.hint = netip.AddrPort{}
	if p.listed {
		p.missed, p.examined = false, false
		return 0, true
	}
	// If the suspicion was false, the node will receive it and refute it. If it has
	// not done so by the next check, or memberlist has never listed the node,
	// contact it.
	if p.missed || !p.tried {
		g.join(p)
	}
	p.missed = true
	return refuteTime + p.link().Trips(2), false
}

// refuteTime is how long a suspicion may take to reach the node, and its refutation
// to come back.
const refuteTime = time.Second

// pauseAfter returns the pause before the next recheck. A node that just failed may
// return soon; one that has been down for an hour announces itself.
func pauseAfter(silent time.Duration) time.Duration {
	switch {
	case silent < 15*time.Second:
		return 250 * time.Millisecond
	case silent < time.Minute:
		return time.Second
	default:
		return 5 * time.Second
	}
}

// join makes memberlist exchange its state with a node that it does not list. The
// stream may hang if the node fails at this moment, so join does not wait for it.
// The caller holds g.mu.
func (g *Gossip) join(p *peer) {
	select {
	case g.joining <- struct{}{}:
	default: // other joins are in progress, and will find this node too
		return
	}
	if g.over || g.list == nil {
		<-g.joining
		return
	}
	p.tried = true
	list, id, addr := g.list, p.NodeID, p.Addr
	g.wg.Go(func() {
		defer func() { <-g.joining }()
		if _, err := list.Join([]string{id + "/" + addr.String()}); err != nil {
			g.log.Debug("exchange addresses", zap.String("node", id), zap.Stringer("addr", addr), zap.Error(err))
		}
	})
}

// addresses returns all addresses where a node may be, the most likely first.
func (g *Gossip) addresses(p *peer) []netip.AddrPort {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []netip.AddrPort
	for _, a := range []netip.AddrPort{p.hint, p.Addr, p.seed} {
		if usable(a) && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}
