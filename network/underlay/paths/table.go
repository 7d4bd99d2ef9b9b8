// Package paths finds a path for WireGuard packets to each other node: directly over UDP, over a TCP stream,
// or relayed through a third node. The package does no I/O and reads no clock. The caller passes in packets
// and the current time, and the package produces packets to send.
package paths

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pion/stun/v3"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Key is a WireGuard private or public key.
type Key = wgtypes.Key

// Endpoint is the first hop of a packet. The endpoint of a stream has its peer's address inside the WireGuard
// network, and a port number that distinguishes it from other streams.
type Endpoint interface {
	DstIP() netip.Addr
	Port() uint16
}

func addrOf(e Endpoint) netip.AddrPort { return netip.AddrPortFrom(e.DstIP().Unmap(), e.Port()) }

// Network sends packets. Its methods must not block and must not call methods of the Table.
type Network interface {
	// Endpoint returns the Endpoint for a UDP address, without a fixed source address.
	Endpoint(netip.AddrPort) Endpoint
	// Send sends packets to an endpoint, and may use the spare capacity of the packet slices. It returns
	// ErrTooLarge if it may have failed because of the packets' size.
	Send(packets [][]byte, to Endpoint) error
	// Wake requests a call to Tick.
	Wake()
}

// Config describes this node and all its peers.
type Config struct {
	Private Key
	Addr    netip.Prefix // this node's address, with the prefix length of the address pool
	// Metered makes the node maintain a path to only one relay instead of all relays.
	Metered bool
	Peers   []Peer
}

// Peer is another node in the WireGuard network.
type Peer struct {
	Addr netip.Addr
	// Keys are the peer's public keys, starting with the key that it is known to use. The peer may use any of them.
	Keys []Key
	// Endpoints are the addresses at which the peer's UDP port may be reachable. More addresses are learned
	// from the peer itself.
	Endpoints []netip.AddrPort
	// Relay makes this node keep a path to the peer open at all times, so that other nodes can reach this
	// node through the peer.
	Relay bool
	// Metered makes this node check the path to the peer only when packets go unanswered.
	Metered bool
}

// Table holds the paths to all peers. Its methods are safe for concurrent use.
type Table struct {
	net Network

	mu      sync.Mutex
	private Key
	self    netip.Prefix
	metered bool
	local   []netip.AddrPort
	peers   map[netip.Addr]*peer
	relays  []*peer
	home    *peer                    // the one relay that a metered node keeps a path to; nil while no relay answers
	active  map[*peer]bool           // the peers that Tick may have work for
	senders map[netip.AddrPort]*path // the paths that have answered a check, keyed by their first hop
	holders map[Key]*peer
	checks  map[[stun.TransactionIDSize]byte]check // the connectivity checks that have not been answered yet
	actions []Action
	halves  uint16 // counter that provides the IDs of split packets
}

// peer holds the path and session state for another node.
type peer struct {
	Peer
	paths   []*path
	current *path          // the path in use; nil until a path has answered
	seen    netip.AddrPort // this node's address as the peer sees it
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

// Set changes the configuration. It keeps the paths to peers that are still listed.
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
		// A zero key means that there is no key.
		p.Keys = slices.DeleteFunc(slices.Clone(p.Keys), func(k Key) bool { return k == Key{} })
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
		p.restart(now)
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

// SetLocal sets the local addresses of this node's UDP socket. If they have changed, all paths in use are
// checked again.
func (t *Table) SetLocal(now time.Time, local []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Equal(t.local, local) {
		return
	}
	t.local = local
	for _, w := range t.senders {
		if w.kind == api.PathDirect {
			w.to = t.net.Endpoint(w.addr) // Reset the endpoint, because its cached source address may no longer exist.
		}
	}
	t.recheck(now)
}

// AddStream adds a stream as a path to the peer that has the stream's address. It reports whether such a peer exists.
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

// RemoveStream removes the path for a stream that has been closed.
func (t *Table) RemoveStream(now time.Time, stream Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.senders[addrOf(stream)]; w != nil {
		t.forget(w.peer, func(other *path) bool { return other == w })
		w.peer.restart(now)
		t.net.Wake()
	}
}

// forget removes each of a peer's network paths that matches the given predicate function.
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
