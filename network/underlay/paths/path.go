package paths

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// path is one way to reach a peer. A path is used only after a connectivity check sent on it has been
// answered on the same path.
type path struct {
	peer *peer
	kind api.PathKind
	addr netip.AddrPort // the address of the first hop; zero for a relayed path
	to   Endpoint
	via  *peer
	gone bool

	named    time.Time // when the peer last advertised or used this path
	answered time.Time // when a check on this path was last answered; zero if never
	asked    time.Time
	open     int       // number of checks sent since the last reply
	since    time.Time // when the first unanswered check was sent
	rtt      time.Duration
	// Connectivity checks have sequence numbers. results is a bitmap of the answered checks, whose lowest bit
	// is the most recently answered check. counted is the number of valid bits in results.
	sent, last, results uint64
	counted             int

	waiting      time.Time // when the first packet was sent after the last packet was received
	carried      time.Time // when a packet was last received after a packet had been sent
	lastReceived time.Time
	awaited      time.Time // when a packet that replaces a check was sent; see reply.go
	width
}

const (
	// repeatAfter is the interval between connectivity checks on a path that is suspected of having failed.
	repeatAfter = 100 * time.Millisecond
	// maxPaths is the maximum number of direct paths to one peer. It also limits the number of checks that a
	// peer can make this node send.
	maxPaths = 24
	// forgetAfter is how long an unused path is remembered.
	forgetAfter = 2 * time.Minute
)

// late reports whether so many connectivity checks on a network path are unanswered that another path should
// be preferred. If a working path with 5% packet loss in each direction is checked for a suspected failure,
// late is wrongly true in one of a thousand cases. That only causes a brief switch to another path.
func (w *path) late(now time.Time) bool {
	return w.open >= 3 && now.Sub(w.since) >= 3*repeatAfter+2*w.rtt
}

// works reports whether the path exists, has answered a check, and shows no sign of having failed.
func (w *path) works(now time.Time) bool { return w != nil && !w.answered.IsZero() && !w.late(now) }

// better reports whether it is worth switching from the other path to this path. Between two paths of the
// same kind, a single overdue reply on the other path is enough. This is how the node follows a peer that has
// moved to a new address.
func (w *path) better(now time.Time, other *path) bool {
	if w.kind != other.kind {
		return w.kind == api.PathDirect || other.kind == api.PathRelay
	}
	overdue := other.open > 0 && w.answered.After(other.since) && now.Sub(other.since) > repeatAfter/2+other.rtt*3/2
	return overdue || w.rtt+time.Millisecond < other.rtt*2/3
}

// asking records that a connectivity check was sent, and returns its sequence number.
func (w *path) asking(now time.Time) uint64 {
	if w.open == 0 {
		w.since = now
	}
	w.asked, w.open, w.sent = now, w.open+1, w.sent+1
	return w.sent
}

// answer records the reply to a connectivity check and updates the path's round-trip time and loss statistics.
func (w *path) answer(now time.Time, number uint64, rtt time.Duration) {
	switch {
	case !w.works(now): // Reset the statistics: an outage does not count as packet loss, and the network route may have changed.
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

// direct returns the direct path to a peer's UDP address and creates it if necessary. It returns nil if
// packets must not be sent to that address.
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

// through returns the path to a peer through the given relay, and creates it if necessary.
func (p *peer) through(now time.Time, relay *peer) *path {
	i := slices.IndexFunc(p.paths, func(w *path) bool { return w.via == relay })
	if i < 0 {
		i, p.paths = len(p.paths), append(p.paths, &path{peer: p, kind: api.PathRelay, via: relay})
	}
	p.paths[i].named = now
	return p.paths[i]
}

// hop returns the current path to a peer if it can carry relayed packets for other peers, and nil otherwise.
// A packet passes through at most one relay.
func (p *peer) hop() *path {
	if p.current == nil || p.current.kind == api.PathRelay {
		return nil
	}
	return p.current
}
