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

// Limiter tracks the unauthenticated connections of a listener, oldest first. At the limit, a new connection
// evicts the oldest connection that is not marked with Keep. Legitimate peers complete their handshake
// immediately, so old connections are idle ones. Idle connections therefore cannot lock out other clients, no
// matter how many there are.
type Limiter struct {
	max, perAddr int
	fair         bool // if true, evict from the IP address with the most connections; see NewFair

	mu     sync.Mutex
	closed bool
	all    list.List // the elements are of type *conn
	// the number of connections per IP address; addresses without connections are removed, so the map is
	// never larger than the connection list
	byAddr map[netip.Addr]int
}

type conn struct {
	from  netip.Addr
	drop  func()
	since time.Time
	kept  bool
}

// Place is a handle for one connection that is counted against the limits of a connection Limiter.
type Place struct {
	of *Limiter
	at *list.Element // nil if the connection was not admitted, for example because the limiter was closed
}

// New returns a Limiter with a limit on the total number of connections and a limit per IP address.
func New(total, perAddr int) *Limiter {
	return &Limiter{max: total, perAddr: perAddr, byAddr: map[netip.Addr]int{}}
}

// NewFair is like New, but when the Limiter is full, it evicts a connection from the IP address that has the
// most connections. Use it for connections that may take a long time, such as uploads, so that a few IP
// addresses cannot evict the connections of all other clients.
func NewFair(total, perAddr int) *Limiter {
	l := New(total, perAddr)
	l.fair = true
	return l
}

// Add counts a connection against the limits until Leave is called on the returned Place. The drop function
// must close the connection. It is called at most once, and never after Leave.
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

// Leave removes the connection from the Limiter. It is safe to call more than once.
func (p Place) Leave() {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.remove(p.at)
}

// Keep marks the connection as active or idle. An active connection is not evicted while there is an idle
// connection to evict instead.
func (p Place) Keep(kept bool) {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.at.Value.(*conn).kept = kept
}

// Renew makes the connection count as the newest, so that it is evicted last. Call it when the connection has
// made progress.
func (p Place) Renew() {
	if p.at == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.all.MoveToBack(p.at) // MoveToBack does nothing if the connection was already removed by Leave.
}

// TimeUntilEvictable returns the time remaining until the next connection to be evicted reaches the given minimum age. It
// returns 0 if the Limiter is not full.
func (l *Limiter) TimeUntilEvictable(own time.Duration) time.Duration {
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

// Close drops all current connections, and also drops every connection that is added later.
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

// makeRoom removes and returns the connection that must be evicted to admit a new connection from an IP
// address, if any. ok is false if that address is at its limit and all its connections are marked with Keep.
// The new connection is then rejected, because many peers behind one IP address would otherwise abort each
// other's handshakes and no handshake would finish.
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

// oldest returns the oldest connection that is not marked with Keep, or the oldest connection if all are
// marked. It considers only connections from matching IP addresses.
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

// remove removes a connection from the Limiter. It is idempotent.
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

// sourceOf returns the IP address under which a connection is counted. An IPv6 host usually has a whole /64
// subnet, so each /64 counts as one address.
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

// Listener returns a listener whose connections count against a Limiter until they are closed. It is meant
// for ports whose clients never authenticate. Unlike with a fixed connection limit, idle clients cannot lock
// out new clients.
func Listener(inner net.Listener, limiter *Limiter) net.Listener {
	return &listener{Listener: inner, limiter: limiter}
}

type listener struct {
	net.Listener
	limiter *Limiter
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	place := l.limiter.Add(c.RemoteAddr(), func() { _ = c.Close() })
	return &countedConn{Conn: c, place: place}, nil
}

type countedConn struct {
	net.Conn
	place Place
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.place.Leave()
	return c.Conn.Close()
}
