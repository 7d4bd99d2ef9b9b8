// Package paths finds a way for WireGuard's packets to each other node: direct, over a stream, or through
// a third node. It does no I/O and reads no clock: packets and the time go in, and packets come out.
package paths

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pion/stun/v3"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/internal/api"
)

// Key is a private or a public key of WireGuard.
type Key = wgtypes.Key

// Endpoint is the first hop of a packet. That of a stream has the address of its peer inside, and a port
// that tells it from other streams.
type Endpoint interface {
	DstIP() netip.Addr
	Port() uint16
}

func addrOf(e Endpoint) netip.AddrPort { return netip.AddrPortFrom(e.DstIP().Unmap(), e.Port()) }

// Network sends packets. Its methods must not block, nor call the Table.
type Network interface {
	// Endpoint returns that of a UDP address, without a source address.
	Endpoint(netip.AddrPort) Endpoint
	// Send may use the spare capacity of the packets. It returns ErrTooLarge if their size may be why it failed.
	Send(packets [][]byte, to Endpoint) error
	// Wake asks for a call of Tick.
	Wake()
}

// Config describes this node and all others.
type Config struct {
	Private Key
	Addr    netip.Prefix // this node's address, with the length of the pool
	// Metered keeps a path to one relay instead of all.
	Metered bool
	Peers   []Peer
}

// Peer is another node.
type Peer struct {
	Addr netip.Addr
	// Keys are its public keys, the one that it is known to use first. It may use any of them.
	Keys []Key
	// Endpoints are where its UDP port may be. Further ones are learned from the node itself.
	Endpoints []netip.AddrPort
	// Relay keeps a path to it open at all times, so that others can reach this node through it.
	Relay bool
	// Metered has its path checked only if packets get no answer.
	Metered bool
}

// Table has the paths to all peers. Its methods are safe for concurrent use.
type Table struct {
	net Network

	mu      sync.Mutex
	private Key
	self    netip.Prefix
	metered bool
	local   []netip.AddrPort
	peers   map[netip.Addr]*peer
	relays  []*peer
	home    *peer                    // the relay that a metered node keeps; nil while none answers
	active  map[*peer]bool           // those for which Tick may have something to do
	senders map[netip.AddrPort]*path // paths that have answered, by their first hop
	holders map[Key]*peer
	checks  map[[stun.TransactionIDSize]byte]check // without an answer so far
	actions []Action
	halves  uint16 // counts packets that were split
}

// peer is what is known of another node.
type peer struct {
	Peer
	paths   []*path
	current *path          // nil until one has answered
	seen    netip.AddrPort // where it sees this node
	session
	search
}

// New returns a table without peers.
func New(n Network) *Table {
	return &Table{
		net: n, peers: map[netip.Addr]*peer{}, active: map[*peer]bool{}, senders: map[netip.AddrPort]*path{},
		holders: map[Key]*peer{}, checks: map[[stun.TransactionIDSize]byte]check{},
	}
}

// Set changes the configuration. Paths to peers that stay are kept.
func (t *Table) Set(now time.Time, c Config) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.net.Wake()
	rekeyed := t.private != c.Private
	t.private, t.self, t.metered, t.relays = c.Private, c.Addr, c.Metered, nil
	listed := make(map[netip.Addr]bool, len(c.Peers))
	c.Peers = slices.Clone(c.Peers)
	for i := range c.Peers {
		p := &c.Peers[i]
		p.Keys = slices.DeleteFunc(slices.Clone(p.Keys), func(k Key) bool { return k == Key{} }) // zero means none here
		listed[p.Addr] = len(p.Keys) > 0 && p.Addr != c.Addr.Addr() && c.Addr.Contains(p.Addr)
	}
	for _, p := range t.peers {
		if !listed[p.Addr] {
			t.remove(p)
		}
	}
	for _, p := range c.Peers {
		if listed[p.Addr] {
			t.update(now, p, rekeyed)
		}
	}
	if t.home != nil && !slices.Contains(t.relays, t.home) {
		t.home = nil
	}
	if rekeyed {
		clear(t.checks)
		t.recheck(now)
	}
}

func (t *Table) update(now time.Time, want Peer, rekeyed bool) {
	p := t.peers[want.Addr]
	if p == nil {
		p = &peer{session: newSession()}
		t.peers[want.Addr] = p
	}
	was := p.Peer
	p.Peer = want
	keysDiffer := !slices.Equal(was.Keys, want.Keys)
	if keysDiffer || rekeyed {
		p.secrets = nil
	}
	if keysDiffer && (!slices.Contains(want.Keys, p.key) || was.Keys[0] != want.Keys[0] && p.key != want.Keys[0]) {
		t.useKey(now, p, want.Keys[0], false)
	}
	if keysDiffer || !slices.Equal(was.Endpoints, want.Endpoints) {
		p.hurry(now)
	}
	if p.Relay {
		t.relays = append(t.relays, p)
		t.active[p] = true
	}
}

func (t *Table) remove(p *peer) {
	t.dropKey(p)
	for _, q := range t.peers {
		t.forget(q, func(w *path) bool { return q == p || w.via == p })
	}
	delete(t.peers, p.Addr)
	delete(t.active, p)
}

// SetLocal says at which addresses this node's socket is. Paths are checked again if they have changed.
func (t *Table) SetLocal(now time.Time, local []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Equal(t.local, local) {
		return
	}
	t.local = local
	for _, w := range t.senders {
		if w.kind == api.PathDirect {
			w.to = t.net.Endpoint(w.addr) // its source address may be gone
		}
	}
	t.recheck(now)
}

// AddStream makes a stream a path to the peer at its address. It reports whether there is such a peer.
func (t *Table) AddStream(now time.Time, stream Endpoint) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[stream.DstIP()]
	if p == nil {
		return false
	}
	w := &path{peer: p, kind: api.PathTCP, addr: addrOf(stream), to: stream}
	p.paths, t.senders[w.addr] = append(p.paths, w), w
	t.ask(now, w, p.Keys...)
	return true
}

// RemoveStream forgets a stream that has ended.
func (t *Table) RemoveStream(now time.Time, stream Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.senders[addrOf(stream)]; w != nil {
		t.forget(w.peer, func(other *path) bool { return other == w })
		w.peer.hurry(now)
		t.net.Wake()
	}
}

// forget removes some paths of a peer.
func (t *Table) forget(p *peer, which func(*path) bool) {
	p.paths = slices.DeleteFunc(p.paths, func(w *path) bool {
		if !which(w) {
			return false
		}
		if t.senders[w.addr] == w {
			delete(t.senders, w.addr)
		}
		if p.current == w {
			p.current = nil
		}
		w.gone = true
		return true
	})
}
