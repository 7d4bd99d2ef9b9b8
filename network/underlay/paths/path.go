package paths

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"shoal/internal/api"
)

// path is one way to a peer. It is used once a check that was sent on it has been answered on it.
type path struct {
	peer *peer
	kind api.PathKind
	addr netip.AddrPort // of the first hop; zero with a relay
	to   Endpoint
	via  *peer
	gone bool

	named    time.Time // when the peer last named or used it
	answered time.Time // zero if it never did
	asked    time.Time
	open     int       // checks since the last answer
	since    time.Time // when the first of them was sent
	rtt      time.Duration
	// Checks are numbered. The lowest bit of results is that of the last one that was answered, and counted
	// says how many bits mean anything.
	sent, last, results uint64
	counted             int

	waiting time.Time // when the first packet was sent since anything came in
	carried time.Time // when a packet last came in after one was sent
	width
}

const (
	// repeatAfter is the pause between checks of a path that is suspected.
	repeatAfter = 100 * time.Millisecond
	// maxPaths bounds the direct paths to a peer, and so the checks that it can make this node send.
	maxPaths = 24
	// forgetAfter is how long a path that is not in use stays known.
	forgetAfter = 2 * time.Minute
)

// late reports whether a path has left so many checks unanswered that another one is better. At 5 % loss
// each way, one in a thousand suspicions of a path that works ends like this, and costs a short detour.
func (w *path) late(now time.Time) bool {
	return w.open >= 3 && now.Sub(w.since) >= 3*repeatAfter+2*w.rtt
}

// works reports whether there is a path, and no reason to think that it has failed.
func (w *path) works(now time.Time) bool { return w != nil && !w.answered.IsZero() && !w.late(now) }

// better reports whether it is worth leaving another path for this one. Of two of a kind, one overdue answer
// is enough: that is how a peer at a new address is followed.
func (w *path) better(now time.Time, other *path) bool {
	if w.kind != other.kind {
		return w.kind == api.PathDirect || other.kind == api.PathRelay
	}
	overdue := other.open > 0 && w.answered.After(other.since) && now.Sub(other.since) > repeatAfter/2+other.rtt*3/2
	return overdue || w.rtt+time.Millisecond < other.rtt*2/3
}

// asking records a check, and returns its number.
func (w *path) asking(now time.Time) uint64 {
	if w.open == 0 {
		w.since = now
	}
	w.asked, w.open, w.sent = now, w.open+1, w.sent+1
	return w.sent
}

// answer records the answer to a check.
func (w *path) answer(now time.Time, number uint64, rtt time.Duration) {
	switch {
	case !w.works(now): // an outage is no loss, and it may be another route now
		w.rtt, w.last, w.results, w.counted = rtt, number, 1, 1
	case number > w.last:
		w.results, w.counted = w.results<<(number-w.last)|1, min(64, w.counted+int(number-w.last))
		w.last = number
	case w.last-number < uint64(w.counted):
		w.results |= 1 << (w.last - number)
	}
	w.rtt += (rtt - w.rtt) / 4
	w.answered, w.open = now, 0
}

func (w *path) loss() float64 {
	return 1 - float64(bits.OnesCount64(w.results))/float64(w.counted)
}

// direct returns the path to a UDP address of a peer; nil if packets must not be sent there.
func (t *Table) direct(now time.Time, p *peer, addr netip.AddrPort) *path {
	ip := addr.Addr()
	if !ip.IsGlobalUnicast() || addr.Port() == 0 || t.self.Contains(ip) {
		return nil
	}
	var oldest *path
	count := 0
	for _, w := range p.paths {
		if w.kind != api.PathDirect {
			continue
		}
		if w.addr == addr {
			w.named = now
			return w
		}
		if count++; w != p.current && (oldest == nil || w.named.Before(oldest.named)) {
			oldest = w
		}
	}
	if count >= maxPaths {
		t.forget(p, func(w *path) bool { return w == oldest })
	}
	w := &path{peer: p, kind: api.PathDirect, addr: addr, to: t.net.Endpoint(addr), named: now}
	p.paths = append(p.paths, w)
	return w
}

// through returns the path to a peer through a relay.
func (p *peer) through(now time.Time, relay *peer) *path {
	i := slices.IndexFunc(p.paths, func(w *path) bool { return w.via == relay })
	if i < 0 {
		i, p.paths = len(p.paths), append(p.paths, &path{peer: p, kind: api.PathRelay, via: relay})
	}
	p.paths[i].named = now
	return p.paths[i]
}

// hop returns the path to a peer if packets for others can go that way: a packet has one relay at most.
func (p *peer) hop() *path {
	if p.current == nil || p.current.kind == api.PathRelay {
		return nil
	}
	return p.current
}
