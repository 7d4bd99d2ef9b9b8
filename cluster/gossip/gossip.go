// Package gossip determines which other nodes this node can reach. The memberlist library distributes the
// list of nodes. A node that does not answer a routine ping is a suspect. Each node then directly probes the
// suspect's daemon and its kernel. See DESIGN.md.
package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Reachability says whether another node's daemon and host answer this node.
type Reachability int

const (
	// Unknown means that nothing has been received from the node yet, and that the node has not been probed.
	Unknown Reachability = iota
	// Alive means that the node's daemon answers.
	Alive
	// DaemonDown means that the host answers but its daemon does not, because the daemon is stopped,
	// restarting or starved of CPU. The host's containers keep running, and its kernel still forwards
	// traffic.
	DaemonDown
	// Unreachable means that the host does not answer at all. Only such nodes are muted, which means that
	// their tasks get no new connections from this node.
	Unreachable
)

func (v Reachability) String() string {
	switch v {
	case Alive:
		return "alive"
	case DaemonDown:
		return "daemon down"
	case Unreachable:
		return "gone"
	}
	return "unknown"
}

// Peer describes a node according to the managers' state.
type Peer struct {
	NodeID  string
	Addr    netip.AddrPort // may be out of date
	Manager bool

	Underlay bool // true if the node is reached through the WireGuard network between nodes
	Metered  bool // true if the node's network traffic is billed by volume
	Down     bool
}

// PeersOf returns the nodes in the last state received from the managers. The local node is included only if
// its link is metered. If no state has been received yet, PeersOf returns the managers that are known from
// the daemon's previous run.
func PeersOf(s *api.NodeState, managers []swarm.Peer) (out []Peer) {
	add := func(p Peer, at string) {
		if addr, err := netip.ParseAddrPort(at); err == nil {
			p.Addr = addr
			out = append(out, p)
		}
	}
	if s == nil {
		for _, m := range managers {
			add(Peer{NodeID: m.NodeID, Manager: true}, m.Addr)
		}
		return out
	}
	for id, p := range s.Peers {
		add(Peer{NodeID: id, Manager: p.Manager, Underlay: p.Underlay.Addr.IsValid(), Metered: p.Metered, Down: p.Down}, p.Addr)
	}
	if s.Node.Metered() {
		out = append(out, Peer{NodeID: s.Node.ID, Metered: true})
	}
	return out
}

// Member describes a node according to the gossip protocol.
type Member struct {
	NodeID       string
	Addr         netip.AddrPort // the node's current or last known address
	Reachability Reachability
	Since        time.Time // when Reachability last changed
}

// Config configures a Gossip.
type Config struct {
	NodeID    string
	ClusterID string
	KeyFile   KeyFile // stores the gossip keys on disk for the daemon's next run

	// Advertise returns the address at which other nodes can reach this node. It is called regularly, and a
	// changed address is announced to the other nodes.
	Advertise func() netip.AddrPort
	// Peers returns the nodes that the managers know about. The result may include this node. Peers is called
	// regularly and must be fast.
	Peers func() []Peer
	// Admit reports whether a node belongs to the cluster. Packets from nodes that do not belong are dropped.
	// Admit must be fast, and must not call methods of Gossip.
	Admit func(nodeID string) bool
	// Reach returns an alternative address for a node if this node does not support the IP version of the
	// given address. It is applied to every address that gossip learns, so Member.Addr is always an address
	// that this node can use. Reach must be fast, and must not call methods of Gossip.
	Reach func(nodeID string, addr netip.AddrPort) netip.AddrPort
	// Underlay says that this node's own address is in the WireGuard network between nodes.
	Underlay bool
	// Ring lets this node be part of a ring while gossip is idle; see ring.go.
	Ring bool
	// HasTraffic reports whether tasks may have recently exchanged packets with other nodes. It is
	// called regularly from one goroutine while this node is part of a ring.
	HasTraffic func() bool

	// Network carries gossip's packets and TCP probes. It is nil for the operating system's network.
	Network hostnet.Network
	Logger  *zap.Logger
}

// Gossip is the gossip client of one node.
type Gossip struct {
	cfg  Config
	log  *zap.Logger
	keys keyring

	keysMu sync.Mutex // serializes changes to the gossip keys
	kept   []Key      // the gossip keys that are saved on disk

	open func(context.Context, Port) (network, error)
	// protocol is what this node announces; see heartbeatProtocol. Tests lower it.
	protocol uint8

	keyed chan struct{} // closed when the first gossip keys are set

	ctx  context.Context // the context of the Run method
	net  network
	wake notify.Chan // wakes maintainPeers
	wg   sync.WaitGroup

	mu    sync.Mutex
	over  bool                     // true during shutdown, when no new goroutines may be started
	alone bool                     // true while memberlist is stopped because no other node is known
	list  *memberlistInstance      // the current memberlist
	peers map[string]*peer         // all known nodes except this node, by node ID
	feeds map[notify.Chan]struct{} // the notification channels of the callers of Watch

	listPings map[uint32]listPing // unanswered memberlist pings, by sequence number
	metered   bool                // true if this node's network link is metered
	online    bool                // true if this node has a session with the leader
	checked   time.Time           // checked is when this node last probed the managers because a manager had pinged it.

	ring           ringPosition
	activeUntil    time.Time // until when gossip is not idle; see ring.go
	ringChanged    notify.Chan
	previousPinged notify.Chan // notified for each ping from the previous node of the ring

	joining chan struct{} // limits concurrent memberlist joins; a few are enough, because any one node knows all other nodes

	// when this node's address last changed, when a node last became unreachable, and when the last broadcast
	// ping was sent
	moved, lost, called time.Time
}

// New returns a Gossip; Run starts it.
func New(cfg Config) *Gossip {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if cfg.Peers == nil {
		cfg.Peers = func() []Peer { return nil }
	}
	if cfg.Admit == nil {
		cfg.Admit = func(string) bool { return true }
	}
	if cfg.Reach == nil {
		cfg.Reach = func(_ string, addr netip.AddrPort) netip.AddrPort { return addr }
	}
	return &Gossip{
		cfg:  cfg,
		log:  cfg.Logger.Named("gossip"),
		keys: keyring{cluster: cfg.ClusterID},
		open: func(ctx context.Context, port Port) (network, error) {
			if cfg.Underlay {
				return openPort(ctx, hostnet.OrWith(cfg.Network, cluster.BindBeforeAssigned), port)
			}
			return openPort(ctx, hostnet.Or(cfg.Network), port)
		},
		protocol:  heartbeatProtocol,
		keyed:     make(chan struct{}),
		wake:      notify.NewChan(),
		peers:     map[string]*peer{},
		listPings: map[uint32]listPing{},
		feeds:     map[notify.Chan]struct{}{},
		joining:   make(chan struct{}, 3),

		ringChanged:    notify.NewChan(),
		previousPinged: notify.NewChan(),
	}
}

// SetKeys replaces the gossip keys. The first key encrypts outgoing packets, and all keys can decrypt
// incoming packets. To rotate keys without interruption, set [old, new] on every node, then [new, old], then
// [new]. Start each step only after the previous step has reached all nodes.
func (g *Gossip) SetKeys(keys []Key) error {
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	if slices.EqualFunc(g.kept, keys, bytes.Equal) {
		return nil
	}
	if err := g.useKeys(keys); err != nil {
		return err
	}
	if err := g.cfg.KeyFile.save(keys); err != nil {
		g.log.Warn("cannot save the gossip keys; after a restart with a different IP address, other nodes may not find this node", zap.Error(err))
		return nil
	}
	g.kept = slices.Clone(keys)
	return nil
}

// useKeys activates the given gossip keys. The caller must hold g.keysMu.
func (g *Gossip) useKeys(keys []Key) error {
	if err := g.keys.set(keys); err != nil {
		return err
	}
	select {
	case <-g.keyed:
	default:
		close(g.keyed)
	}
	return nil
}

// loadKeys activates the gossip keys that the daemon's previous run saved, unless newer keys were already set.
func (g *Gossip) loadKeys() {
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	if g.keys.keys.Load() != nil {
		return
	}
	keys, err := g.cfg.KeyFile.Load()
	if len(keys) > 0 && err == nil {
		g.kept, err = keys, g.useKeys(keys)
	}
	if err != nil {
		g.log.Warn("no gossip keys yet; if this node's address has changed, other nodes cannot find it until the managers send the keys", zap.Error(err))
	}
}

// Run takes part in gossip until ctx is canceled. It starts as soon as keys are available, either saved by
// the previous run or passed to SetKeys. Run does not notify the other nodes when it returns, because this
// node's containers keep running, and the other nodes will detect that only the daemon is down.
// Gossip's UDP port has the same number as the given TCP port, and is opened after it.
func (g *Gossip) Run(ctx context.Context, port Port) error {
	if g.cfg.NodeID == "" || len(g.cfg.NodeID) > maxSender {
		return fmt.Errorf("gossip: node ID %q: %w", g.cfg.NodeID, errdefs.ErrInvalidArgument)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g.loadKeys()
	select {
	case <-g.keyed:
	case <-ctx.Done():
		return nil
	}
	n, err := g.open(ctx, port)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	g.ctx, g.net = ctx, n

	g.wg.Go(g.receive)
	g.wg.Go(g.accept)
	g.wg.Go(g.watchRing)
	err = g.maintainPeers()

	cancel()
	_ = n.Close()
	g.mu.Lock()
	g.over = true
	list := g.list
	g.list = nil
	g.mu.Unlock()
	list.stop()
	g.wg.Wait()
	return err
}

// Members returns all other known nodes, by node ID.
func (g *Gossip) Members() map[string]Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := make(map[string]Member, len(g.peers))
	for id, p := range g.peers {
		all[id] = p.Member
	}
	return all
}

// Lookup returns what gossip knows about another node, and reports whether the node is known.
func (g *Gossip) Lookup(nodeID string) (Member, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.peers[nodeID]
	if !ok {
		return Member{}, false
	}
	return p.Member, true
}

// Reachability returns the reachability of a node.
func (g *Gossip) Reachability(nodeID string) Reachability {
	m, _ := g.Lookup(nodeID)
	return m.Reachability
}

// Unreachable reports whether a node's host cannot be reached from this node.
func (g *Gossip) Unreachable(nodeID string) bool { return g.Reachability(nodeID) == Unreachable }

// DaemonDown reports whether a node's host answers although its daemon does not.
func (g *Gossip) DaemonDown(nodeID string) bool { return g.Reachability(nodeID) == DaemonDown }

// Addr returns a node's address and reports whether the node answers at that address. Gossip learns of a new
// address before the managers can commit it. For a node that does not answer, the managers may know a better
// address.
func (g *Gossip) Addr(nodeID string) (string, bool) {
	m, _ := g.Lookup(nodeID)
	return m.Addr.String(), m.Reachability == Alive && m.Addr.IsValid()
}

// Refresh makes a change in the results of Config.Advertise, Config.Peers or Config.Admit take effect immediately.
func (g *Gossip) Refresh() {
	g.wake.Notify()
}

// receive reads packets from the socket as fast as possible.
func (g *Gossip) receive() {
	buf := make([]byte, maxPacket+1)
	for {
		n, from, err := g.net.Read(buf)
		switch {
		case errors.Is(err, net.ErrClosed) || g.ctx.Err() != nil:
			return
		case err == nil:
			g.packet(buf[:n], from)
		default: // The read failed because of an ICMP error or a lack of memory.
			g.log.Debug("cannot read gossip packet", zap.Error(err))
		}
	}
}

// packet handles one received packet. It keeps no reference to b.
func (g *Gossip) packet(b []byte, from netip.AddrPort) {
	k, sender, body, ok := g.keys.open(b)
	if !ok || sender == g.cfg.NodeID || !g.cfg.Admit(sender) {
		return
	}
	switch k {
	case kindMember:
		first, ok := split(body)
		if list := g.current(); list != nil && ok && g.incoming(first, sender) {
			list.transport.packet(body, from)
		}
	case kindPing:
		if c, ok := decodePingBody(body); ok {
			g.send(kindPong, pingBody{c.nonce, g.advertised()}, from)
			g.hint(sender, g.reach(sender, c.addr))
			g.pingedBy(sender)
		}
	case kindPong:
		if c, ok := decodePingBody(body); ok {
			c.addr = g.reach(sender, c.addr)
			g.answered(sender, c)
			g.hint(sender, c.addr) // The received ping reply (pong) may be the answer to a broadcast ping.
		}
	case kindSuspect:
		g.handleUnreachableReport(sender, string(body))
	case kindProbe:
		g.handleProbeRequest(string(body))
	case kindAgree:
		g.recordAgreement(sender, string(body))
	}
}

func (g *Gossip) reach(nodeID string, addr netip.AddrPort) netip.AddrPort {
	return g.cfg.Reach(nodeID, addr)
}

func (g *Gossip) send(k kind, c pingBody, to netip.AddrPort) {
	if packet, err := g.keys.seal(k, g.cfg.NodeID, c.encode()); err == nil {
		_ = g.net.Write(packet, to) // The error is ignored, because any UDP packet may be lost anyway.
	}
}

// accept passes incoming gossip connections to the current memberlist instance.
func (g *Gossip) accept() {
	for {
		conn, err := g.net.Accept()
		if err != nil {
			return
		}
		if list := g.current(); list != nil {
			list.transport.stream(conn)
		} else {
			_ = conn.Close()
		}
	}
}

// Watch returns a channel that receives a value whenever the gossip state of a node changes, until stop is
// called. Several changes may be combined into one notification.
func (g *Gossip) Watch() (news <-chan struct{}, stop func()) {
	feed := notify.NewChan()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.feeds[feed] = struct{}{}
	return feed, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.feeds, feed)
	}
}

// changed notifies the watchers, and lets memberlist spread the change. The caller holds g.mu.
func (g *Gossip) changed() {
	g.activate()
	for feed := range g.feeds {
		feed.Notify()
	}
}

func (g *Gossip) current() *memberlistInstance {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.list
}

func (g *Gossip) advertised() netip.AddrPort {
	if list := g.current(); list != nil {
		return list.transport.addr
	}
	return g.cfg.Advertise()
}
