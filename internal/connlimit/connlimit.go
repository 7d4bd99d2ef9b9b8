// Package connlimit limits the connections and HTTP requests of clients that have not authenticated yet.
package connlimit

import (
	"container/list"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limiter holds the unauthenticated connections of a listener, oldest first. At the
// limit, a new one replaces the oldest that is not kept: genuine peers complete their
// handshake at once, so the old ones are idle. Any number of idle connections therefore
// locks nobody out.
type Limiter struct {
	max, perAddr int
	fair         bool // see NewFair

	mu     sync.Mutex
	closed bool
	all    list.List          // of *conn
	byAddr map[netip.Addr]int // only addresses with connections, so all bounds its size
}

type conn struct {
	from  netip.Addr
	drop  func()
	since time.Time
	kept  bool
}

// Place is that of one connection.
type Place struct {
	of *Limiter
	at *list.Element // nil if the limiter was closed
}

// New returns a Limiter with a limit for all connections, and one per address.
func New(total, perAddr int) *Limiter {
	return &Limiter{max: total, perAddr: perAddr, byAddr: map[netip.Addr]int{}}
}

// NewFair is like New, but a full Limiter drops a connection of an address that has the most. It is for
// connections that may take long, such as uploads: a few addresses cannot push out those of others.
func NewFair(total, perAddr int) *Limiter {
	l := New(total, perAddr)
	l.fair = true
	return l
}

// Add adds a connection until it leaves its place. drop closes the connection; it is
// called at most once, and not after Leave.
func (l *Limiter) Add(from net.Addr, drop func()) Place {
	c := &conn{from: sourceOf(from), drop: drop, since: time.Now()}
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		drop()
		return Place{}
	}
	oldest, ok := l.makeRoom(c.from)
	if !ok {
		l.mu.Unlock()
		drop()
		return Place{}
	}
	l.byAddr[c.from]++
	place := l.all.PushBack(c)
	l.mu.Unlock()
	if oldest != nil {
		oldest.drop()
	}
	return Place{l, place}
}

// Leave removes the connection. It may be called again.
func (p Place) Leave() {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.remove(p.at)
}

// Keep says whether the connection is at work, so that it does not make room for another
// while there is one that is not.
func (p Place) Keep(kept bool) {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.at.Value.(*conn).kept = kept
}

// Renew makes the connection the newest, because it has made progress.
func (p Place) Renew() {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.all.MoveToBack(p.at) // does nothing after Leave
}

// Youth returns how much time is left until the connection that would make room for
// another has had a time of its own; 0 if there is room.
func (l *Limiter) Youth(own time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all.Len() < l.max {
		return 0
	}
	return max(0, own-time.Since(l.oldest(anyAddr).Value.(*conn).since))
}

// Len returns the number of connections.
func (l *Limiter) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Len()
}

// Close drops all connections, and every one that is added later.
func (l *Limiter) Close() {
	l.mu.Lock()
	l.closed = true
	var all []*conn
	for l.all.Len() > 0 {
		all = append(all, l.all.Front().Value.(*conn))
		l.remove(l.all.Front())
	}
	l.mu.Unlock()
	for _, c := range all {
		c.drop()
	}
}

// makeRoom removes and returns the connection that must be dropped for a new one from an
// address, if any. ok is false if the address has as many as it may, all of them kept: many
// peers behind one address would otherwise end each other's handshakes, and none would finish.
func (l *Limiter) makeRoom(from netip.Addr) (dropped *conn, ok bool) {
	var oldest *list.Element
	switch {
	case l.byAddr[from] >= l.perAddr:
		oldest = l.oldest(func(a netip.Addr) bool { return a == from })
		if oldest.Value.(*conn).kept {
			return nil, false
		}
	case l.all.Len() < l.max:
		return nil, true
	case l.fair:
		most := slices.Max(slices.Collect(maps.Values(l.byAddr)))
		oldest = l.oldest(func(a netip.Addr) bool { return l.byAddr[a] == most })
	default:
		oldest = l.oldest(anyAddr)
	}
	l.remove(oldest)
	return oldest.Value.(*conn), true
}

// oldest returns the oldest connection that is not kept, or the oldest if all are. It
// considers only the addresses that match.
func (l *Limiter) oldest(matches func(netip.Addr) bool) (kept *list.Element) {
	for e := l.all.Front(); e != nil; e = e.Next() {
		c := e.Value.(*conn)
		switch {
		case !matches(c.from):
		case !c.kept:
			return e
		case kept == nil:
			kept = e
		}
	}
	return kept
}

func anyAddr(netip.Addr) bool { return true }

// remove is idempotent.
func (l *Limiter) remove(place *list.Element) {
	c := place.Value.(*conn)
	before := l.all.Len()
	if l.all.Remove(place); l.all.Len() == before {
		return
	}
	if l.byAddr[c.from]--; l.byAddr[c.from] == 0 {
		delete(l.byAddr, c.from)
	}
}

// sourceOf returns the address that a connection is counted under. An IPv6 host usually
// has a whole /64, which therefore counts as one address.
func sourceOf(addr net.Addr) netip.Addr {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		if p, err := ip.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
