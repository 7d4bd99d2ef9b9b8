package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// bubble runs a test in simulated time.
func bubble(t *testing.T, f func(t *testing.T)) {
	synctest.Test(t, f)
}

// world is a simulated network that can delay and drop packets, and partition hosts.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	loss  float64
	delay time.Duration
	// far returns extra latency between two hosts, which is added to delay. It may be nil.
	far func(from, to int) time.Duration
	// known adds details to the peer entry that the managers report for a node. It may be nil.
	known func(p *Peer, n int)
	link  map[int]int // link counts the bytes that each host has sent and received.
	// cut reports whether traffic between two hosts is blocked. If it is nil, there is no partition.
	cut   func(from, to int) bool
	drop  func(from, to int, packet []byte) bool // drop reports whether to drop a packet. If it is nil, it drops no packets.
	hosts []*simHost
	at    map[netip.AddrPort]*simHost
	keys  []Key
	tap   func(packet []byte) // tap is called for every packet that is sent.
	admit func(id string) bool
	sent  int // sent counts the packets, for traffic statistics.
	bytes int
}

// simHost is a simulated host that runs a shoal daemon.
type simHost struct {
	w          *world
	n          int
	id         string
	addr       netip.AddrPort
	elsewhere  bool       // The host is on another network segment, so broadcasts do not reach it.
	underlay   bool       // The host's own IP address is inside the WireGuard network.
	broadcasts int        // The number of broadcasts that the host has sent.
	power      bool       // The host is powered on, so its kernel answers probes.
	sock       *simSocket // The socket of the running daemon.

	ring       bool
	isOld      bool // The daemon does not know the heartbeat, like those of the last release.
	hasTraffic atomic.Bool

	g      *Gossip
	cancel context.CancelFunc
	done   chan error

	mu      sync.Mutex
	history []Member // history records every change of a gossip member that this host has observed.
}

type simPacket struct {
	b    []byte
	from netip.AddrPort
}

type simSocket struct {
	h       *simHost
	addr    netip.AddrPort
	packets chan simPacket
	streams chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func simAddr(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), 2377)
}

func newWorld(t *testing.T, n int) *world {
	w := &world{t: t, delay: 200 * time.Microsecond, link: map[int]int{}, at: map[netip.AddrPort]*simHost{}, keys: []Key{testKey(1)}}
	for i := range n {
		h := &simHost{w: w, n: i, id: fmt.Sprintf("node%03d", i), addr: simAddr(i + 1), power: true}
		w.hosts = append(w.hosts, h)
		w.at[h.addr] = h
	}
	return w
}

func testKey(b byte) Key {
	k := make(Key, KeySize)
	k[0] = b
	return k
}

// start runs the daemon of a simulated host. The peer list from the managers contains the original IP
// addresses, even for hosts that have moved.
func (h *simHost) start() {
	var peers []Peer
	for i, o := range h.w.hosts {
		peers = append(peers, Peer{NodeID: o.id, Addr: simAddr(i + 1), Manager: i < 3})
	}
	g := New(Config{
		NodeID: h.id, ClusterID: "c",
		Advertise: func() netip.AddrPort {
			h.w.mu.Lock()
			defer h.w.mu.Unlock()
			return h.addr
		},
		Peers: func() []Peer {
			h.w.mu.Lock()
			defer h.w.mu.Unlock()
			if h.w.known == nil {
				return peers
			}
			all := slices.Clone(peers)
			for i := range all {
				h.w.known(&all[i], i)
			}
			return all
		},
		Underlay:   h.underlay,
		Admit:      h.w.admit,
		Ring:       h.ring,
		HasTraffic: h.hasTraffic.Load,
		Logger:     zap.NewNop(),
	})
	if h.isOld {
		g.protocol = 0
	}
	h.w.mu.Lock()
	s := &simSocket{h: h, addr: h.addr, packets: make(chan simPacket, 4096), streams: make(chan net.Conn, 64), closed: make(chan struct{})}
	h.sock, h.g = s, g
	h.w.mu.Unlock()
	if err := g.SetKeys(h.w.keys); err != nil {
		h.w.t.Fatal(err)
	}
	g.open = func(context.Context, Port) (network, error) { return s, nil }
	ctx, cancel := context.WithCancel(context.Background())
	unfollow := g.follow(func(m Member) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.history = append(h.history, m)
	})
	h.cancel, h.done = cancel, make(chan error, 1)
	go func() {
		err := g.Run(ctx, nil)
		unfollow()
		h.done <- err
	}()
}

// follow calls tell whenever the gossip state of a node changes, until stop is called.
func (g *Gossip) follow(tell func(Member)) (stop func()) {
	news, unwatch := g.Watch()
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		last := map[string]Member{}
		for {
			select {
			case <-news:
			case <-quit:
				return
			}
			for id, m := range g.Members() {
				if was, ok := last[id]; !ok && m != (Member{NodeID: id}) || ok && m != was {
					last[id] = m
					tell(m)
				}
			}
		}
	}()
	return func() { close(quit); <-ended; unwatch() }
}

// stop stops the daemon of a simulated host. The host itself stays up.
func (h *simHost) stop() {
	h.w.mu.Lock()
	h.sock = nil
	h.w.mu.Unlock()
	h.cancel()
	if err := <-h.done; err != nil {
		h.w.t.Errorf("%s: %v", h.id, err)
	}
	h.cancel = nil
}

// kill simulates a power failure of a host. The power is cut before the daemon stops, so other hosts see no
// graceful shutdown.
func (h *simHost) kill() {
	h.w.mu.Lock()
	h.power = false
	h.w.mu.Unlock()
	if h.cancel != nil {
		h.stop()
	}
}

func (h *simHost) boot() {
	h.w.mu.Lock()
	h.power = true
	h.w.mu.Unlock()
	h.start()
}

// move gives a simulated host a new IP address and port.
func (h *simHost) move(to netip.AddrPort) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	delete(h.w.at, h.addr)
	h.addr = to
	h.w.at[to] = h
	if h.sock != nil {
		h.sock.addr = to
	}
}

func (w *world) startAll() {
	for _, h := range w.hosts {
		h.start()
	}
	w.await(20*time.Second, "everybody knows everybody", func() bool { return w.count(Alive) == len(w.hosts)*(len(w.hosts)-1) })
}

func (w *world) stopAll() {
	for _, h := range w.hosts {
		if h.cancel != nil {
			h.stop()
		}
	}
	time.Sleep(10 * time.Second) // memberlist does not wait for probes in flight when it shuts down, so give them time to finish.
}

// count returns the number of node pairs in which a running node currently sees the other node with the given
// reachability.
func (w *world) count(v Reachability) (n int) {
	for _, h := range w.hosts {
		if h.cancel == nil {
			continue
		}
		// Tests poll this count, and the copies that Members makes would cost more than the gossip itself.
		h.g.mu.Lock()
		for _, p := range h.g.peers {
			if p.Reachability == v {
				n++
			}
		}
		h.g.mu.Unlock()
	}
	return n
}

// of returns the gossip state that the running host h has for the host o.
func (h *simHost) of(o *simHost) Member {
	m, _ := h.g.Lookup(o.id)
	return m
}

func (w *world) await(within time.Duration, what string, cond func() bool) time.Duration {
	w.t.Helper()
	began := time.Now()
	for !cond() {
		if time.Since(began) > within {
			w.t.Fatalf("after %s still not: %s (alive %d, daemon down %d, gone %d)", within, what, w.count(Alive), w.count(DaemonDown), w.count(Unreachable))
		}
		time.Sleep(5 * time.Millisecond) // The sleep uses simulated time.
	}
	return time.Since(began)
}

// convicted returns how many times any node has recorded the given reachability for a member since the test began.
func (w *world) convicted(v Reachability) (n int) {
	for _, h := range w.hosts {
		h.mu.Lock()
		for _, m := range h.history {
			if m.Reachability == v {
				n++
			}
		}
		h.mu.Unlock()
	}
	return n
}

func (w *world) forget() {
	for _, h := range w.hosts {
		h.mu.Lock()
		h.history = nil
		h.mu.Unlock()
	}
}

// passes decides whether a packet between two simulated hosts is delivered. The caller must hold w.mu.
func (w *world) passes(from, to *simHost) bool {
	return from.power && to.power && (w.cut == nil || !w.cut(from.n, to.n)) && rand.Float64() >= w.loss
}

// trip simulates a number of packet round trips to an address, and reports whether all packets arrived.
func (w *world) trip(from *simHost, addr netip.AddrPort, packets int) (*simHost, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	to, ok := w.at[addr]
	if ok {
		w.link[from.n] += 2 * 60 * packets
		w.link[to.n] += 2 * 60 * packets
	}
	for i := 0; ok && i < packets; i++ {
		ok = w.passes(from, to) && w.passes(to, from)
	}
	return to, ok
}

func (s *simSocket) Write(b []byte, to netip.AddrPort) error {
	w := s.h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent++
	w.bytes += len(b) + 28
	if w.tap != nil {
		w.tap(b)
	}
	w.link[s.h.n] += len(b) + 28
	if dest, ok := w.at[to]; ok {
		w.link[dest.n] += len(b) + 28
	}
	if dest, ok := w.at[to]; ok && w.passes(s.h, dest) && (w.drop == nil || !w.drop(s.h.n, dest.n, b)) {
		w.deliver(s.h, dest, simPacket{append([]byte(nil), b...), s.addr})
	}
	return nil
}

// oneWay returns the minimum one-way latency between two hosts. The caller must hold w.mu.
func (w *world) oneWay(from, to *simHost) time.Duration {
	if w.far == nil {
		return w.delay
	}
	return w.delay + w.far(from.n, to.n)
}

func (w *world) deliver(from, dest *simHost, p simPacket) {
	delay := w.oneWay(from, dest) + time.Duration(rand.Int64N(int64(w.delay)+1))
	time.AfterFunc(delay, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if dest.sock == nil || !dest.power {
			return
		}
		select {
		case dest.sock.packets <- p:
		default:
		}
	})
}

func (s *simSocket) Broadcast(b []byte) {
	w := s.h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	s.h.broadcasts++
	for _, dest := range w.hosts {
		if dest != s.h && !dest.elsewhere && w.passes(s.h, dest) {
			w.deliver(s.h, dest, simPacket{append([]byte(nil), b...), s.addr})
		}
	}
}

func (s *simSocket) Read(buf []byte) (int, netip.AddrPort, error) {
	select {
	case p := <-s.packets:
		return copy(buf, p.b), p.from, nil
	case <-s.closed:
		return 0, netip.AddrPort{}, net.ErrClosed
	}
}

func (s *simSocket) Accept() (net.Conn, error) {
	select {
	case c := <-s.streams:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Dial simulates a TCP and TLS handshake of about eight packets. If any packet is lost, Dial times out.
func (s *simSocket) Dial(ctx context.Context, addr netip.AddrPort, nodeID string) (net.Conn, error) {
	w := s.h.w
	to, ok := w.trip(s.h, addr, 4)
	if !ok {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if to.id != nodeID {
		return nil, fmt.Errorf("this is %s and not %s", to.id, nodeID)
	}
	w.mu.Lock()
	sock := to.sock
	w.mu.Unlock()
	if sock == nil {
		return nil, errors.New("connection refused")
	}
	here, there := net.Pipe()
	select {
	case sock.streams <- there:
		return here, nil
	default:
		return nil, errors.New("connection refused")
	}
}

func (s *simSocket) ProbeTCP(ctx context.Context, addr netip.AddrPort) bool {
	w := s.h.w
	to, ok := w.trip(s.h, addr, 1)
	if !ok {
		<-ctx.Done()
		return false
	}
	w.mu.Lock()
	delay := w.oneWay(s.h, to)
	w.mu.Unlock()
	select {
	case <-time.After(2 * delay):
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *simSocket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}
