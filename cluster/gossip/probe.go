package gossip

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

// A full probe tests a suspected node's daemon with pings and its kernel with TCP connections, in several rounds.
//
// At 30% packet loss, one ping or one TCP probe goes unanswered with probability 1-0.7² = 0.51. For 20 pings
// and 9 TCP probes, the probability of no answer is 0.51^29, or one in 300 million. Half a second without any
// answer is therefore not caused by packet loss. However, all 20 pings fail in one of 700,000 probes, and 50
// nodes run that many probes within minutes. Each round therefore sends two pings once the kernel has
// answered, which reduces the probability of a false DaemonDown result to one in 150 million.
const (
	round               = 25 * time.Millisecond
	rounds              = 20
	firstTCPProbeRound  = 3 // TCP probes begin only after this many rounds, because nearly all nodes answer a ping before then.
	tcpProbeEveryRounds = 2
	maxTCPProbes        = 3 * rounds / tcpProbeEveryRounds // the maximum number of concurrent TCP probes, enough for up to three addresses
	// late is how much longer than planned a probe round may take before it is discarded. Such a delay means
	// that this daemon was paused or starved of CPU, and so could not receive answers either.
	late = 3 * round
	// recheckTimeout is the duration of the single probe round that rechecks a node that is already known to be down.
	recheckTimeout = 200 * time.Millisecond
)

// pong is an answer to a ping that this node sent.
type pong struct {
	addr netip.AddrPort
	sent time.Time // when the ping was sent
}

// probeResult records whether a node's daemon and kernel answered a probe.
type probeResult struct {
	daemon bool // the daemon answered
	host   bool // the kernel answered
	addr   netip.AddrPort
	began  time.Time
}

func (f probeResult) reachability() Reachability {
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
	standing := make(chan struct{}, maxTCPProbes)
	knock := func(addr netip.AddrPort) {
		select {
		case standing <- struct{}{}:
		// Too many TCP probes are in progress. This happens if this daemon is so slow that its probe rounds
		// keep being discarded and repeated.
		default:
			return
		}
		knocks.Go(func() {
			defer func() { <-standing }()
			ctx, cancel := context.WithTimeout(ctx, pace.tcpTimeout)
			defer cancel()
			sent := time.Now()
			if g.net.ProbeTCP(ctx, addr) {
				g.measuredTCP(p, time.Since(sent))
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
				// The host's kernel has already answered, so send a second ping. Only pings can tell whether
				// the node's daemon is alive or down.
				g.ping(p, addr)
			} else if knocking {
				knock(addr)
			}
		}
	}
	for silent := 0; silent < pace.rounds; {
		if silent == askAfter {
			g.askEarly(p, f.host)
		}
		if silent == rounds-1 {
			g.noteSilence(p)
		}
		ask(pace.rounds == 1 || silent >= firstTCPProbeRound && silent%tcpProbeEveryRounds == firstTCPProbeRound%tcpProbeEveryRounds)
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
				// The peer's address has changed. Ping the new address now, because the current round may be long.
				if !slices.Equal(addrs, g.addresses(p)) {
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

// pace returns the timing for probing a node: a full probe if thorough is set, and otherwise a single-round recheck.
func (g *Gossip) pace(p *peer, thorough bool) pace {
	g.mu.Lock()
	defer g.mu.Unlock()
	full := paceOf(p.probeLink(), p.trips.n == 0 && p.Reachability != DaemonDown || g.isMeteredPath(p))
	if thorough {
		return full
	}
	return full.recheck(p.probeLink())
}

// noteSilence marks a peer as unresponsive, so that this node starts searching for nodes whose address has
// changed. The probe keeps waiting meanwhile, because the peer may only have a long round-trip time.
func (g *Gossip) noteSilence(p *peer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.silent = true
}

// answered passes the answer to a ping (a pong) to the running probe of the node that sent the answer. A
// replayed pong is dropped.
func (g *Gossip) answered(sender string, c pingBody) {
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
	case <-p.pongs: // Discard an older pong, because only the newest one matters.
	default:
	}
	p.pongs <- pong{c.addr, sent}
}

// probeUntilAlive probes a suspected node repeatedly until the node is found alive.
func (g *Gossip) probeUntilAlive(p *peer) {
	thorough := true
	for {
		f := g.probe(g.ctx, p, g.pace(p, thorough))
		if g.ctx.Err() != nil {
			return
		}
		v, was := f.reachability(), p.currentReachability(g)
		if !thorough && v == Unreachable && was != Unreachable {
			thorough = true // A single unanswered recheck does not prove that the node is unreachable, so run a full probe.
			continue
		}
		pause, done := g.recordProbeResult(p, v, f)
		if v == Unreachable && was != Unreachable {
			g.requestProbes(p)
		}
		if done {
			return
		}
		thorough = v == Alive // A full probe takes only one round if the node is still alive.
		select {
		case <-time.After(pause):
		case <-p.wake:
		case <-g.ctx.Done():
			return
		}
	}
}

// recordProbeResult records the result of a probe. It returns the delay before the next probe, or done if no further
// probe is needed.
func (g *Gossip) recordProbeResult(p *peer, v Reachability, f probeResult) (pause time.Duration, done bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.peers[p.NodeID] != p { // The peer was removed during the probe.
		p.probing = false
		return 0, true
	}
	if v == Unreachable && p.Reachability != Unreachable {
		p.since = f.began
	}
	if v != Unreachable {
		p.pinged, p.agree = false, nil
	}
	g.setReachability(p, v, f.addr)
	if g.isMeteredPath(p) {
		if v == Alive {
			p.hint = netip.AddrPort{}
		}
		return g.meteredProbeDelay(p)
	}
	if v != Alive {
		p.missed = false
		return pauseAfter(time.Since(p.Since)), false
	}
	p.hint = netip.AddrPort{}
	if p.listed {
		p.missed, p.probing = false, false
		return 0, true
	}
	// If the suspicion was false, the node will learn of it through gossip and refute it. Contact the node
	// directly if it has not refuted the suspicion by the next check, or if memberlist has never listed the
	// node.
	if p.missed || !p.tried {
		g.join(p)
	}
	p.missed = true
	return refuteTime + p.link().Trips(2), false
}

// refuteTime is the time allowed for a suspicion to reach the suspected node and for the node's refutation to
// come back.
const refuteTime = time.Second

// pauseAfter returns the delay before the next probe of a node that is down. The delay grows over time: a
// node that just failed may return soon, while a node that has been down for an hour will announce itself
// when it returns.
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

// join makes memberlist exchange its state with a node that memberlist does not list as alive. The exchange
// may hang if the node fails at that moment, so join does not wait for it. The caller must hold g.mu.
func (g *Gossip) join(p *peer) {
	select {
	case g.joining <- struct{}{}:
	default: // Enough other joins are in progress, and they will discover this node too.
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
			g.log.Debug("cannot exchange the member list with a node", zap.String("node", id), zap.Stringer("addr", addr), zap.Error(err))
		}
	})
}

// addresses returns all addresses at which a node might be reachable, starting with the most likely address.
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
