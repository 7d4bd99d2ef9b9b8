// Package gossip determines which nodes this one can reach. memberlist distributes
// the list of nodes and suspects silent ones; each node then probes the suspect and
// its kernel itself. See DESIGN.md.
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

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Reachability is how far this node can reach another one.
type Reachability int

const (
	// Unknown means that nothing was received from the node yet, and it was not
	// probed.
	Unknown Reachability = iota
	// Alive means that the node's daemon answers.
	Alive
	// DaemonDown means that the host answers but its daemon does not: it is
	// stopped, restarting, or gets no CPU. Its containers work and its kernel
	// forwards.
	DaemonDown
	// Unreachable means that the host does not answer at all. Only such nodes are
	// muted.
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

// Peer is a node as the managers know it.
type Peer struct {
	NodeID  string
	Addr    netip.AddrPort // may be out of date
	Manager bool

	Underlay bool // it is reached through the WireGuard network between nodes
	Metered  bool // its traffic costs money
	Down     bool
}

// PeersOf returns the nodes in the managers' last state, this one only if it is metered, or,
// if there is no state yet, the managers of the last run.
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

// Member is a node as gossip knows it.
type Member struct {
	NodeID       string
	Addr         netip.AddrPort // its current or last address
	Reachability Reachability
	Since        time.Time // when Reachability last changed
	Meta         string    // the node's own data, from its Config.Meta
}

// Config configures a Gossip.
type Config struct {
	NodeID    string
	ClusterID string
	KeyFile   KeyFile // stores the keys for the next run

	// Advertise returns the address where other nodes reach this one. It is called
	// regularly, and a change is distributed.
	Advertise func() netip.AddrPort
	// Peers returns the members that the managers know, with or without this node.
	// It is called regularly, and must be fast.
	Peers func() []Peer
	// Admit reports whether a node belongs to the cluster; packets from others are
	// dropped. It must be fast, and must not call Gossip.
	Admit func(nodeID string) bool
	// Reach replaces the address of a node if this one lacks its IP version. It applies to all that gossip is
	// told, so Member.Addr is the address that works from here. It must be fast, and must not call Gossip.
	Reach func(nodeID string, addr netip.AddrPort) netip.AddrPort
	// Underlay says that this node's own address is in the WireGuard network between nodes.
	Underlay bool
	// Meta is sent to all other nodes, for example this node's version. At most 256
	// bytes.
	Meta string

	Logger *zap.Logger
}

// maxMeta ensures that a message fits into a packet.
const maxMeta = 256

// Gossip is one node's part in gossip.
type Gossip struct {
	cfg  Config
	log  *zap.Logger
	keys keyring

	keysMu sync.Mutex // orders changes of the keys
	kept   []Key      // keys on disk

	open func(context.Context, Port) (network, error)

	keyed chan struct{} // closed with the first keys

	ctx  context.Context // of Run
	net  network
	wake notify.Chan // wakes maintainPeers
	wg   sync.WaitGroup

	mu    sync.Mutex
	over  bool                     // no new goroutines may start
	list  *memberlistInstance      // the current memberlist
	peers map[string]*peer         // all except this node
	feeds map[notify.Chan]struct{} // of the callers of Watch

	listPings map[uint32]listPing // by their numbers
	metered   bool                // this node's link
	online    bool                // it has a session with the leader
	checked   time.Time           // when it last probed the managers for that reason

	joining chan struct{} // joins in progress: a few are enough, because one node knows all others

	moved, lost, called time.Time // when this node last moved, when a node last became unreachable, and the last broadcast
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
		cfg:       cfg,
		log:       cfg.Logger.Named("gossip"),
		keys:      keyring{cluster: cfg.ClusterID},
		open:      openPort,
		keyed:     make(chan struct{}),
		wake:      notify.NewChan(),
		peers:     map[string]*peer{},
		listPings: map[uint32]listPing{},
		feeds:     map[notify.Chan]struct{}{},
		joining:   make(chan struct{}, 3),
	}
}

// SetKeys replaces the keys: the first seals packets, all of them open. To rotate
// without a gap, give every node old and new, then new and old, then only new, each
// step after the previous one has reached all nodes.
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
		g.log.Warn("cannot save the gossip keys; after a restart at another address, other nodes may not find this one", zap.Error(err))
		return nil
	}
	g.kept = slices.Clone(keys)
	return nil
}

// useKeys activates keys. The caller holds g.keysMu.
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

// loadKeys activates the keys of the last run, unless there are newer ones.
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

// Run takes part in gossip until ctx ends. It starts as soon as there are keys:
// those of the last run, or the first from SetKeys. When it ends it does not tell
// the others: the containers continue, and the other nodes find out that only the
// daemon is down. See Leave. Gossip's UDP port has the same number as port, and
// opens after that.
func (g *Gossip) Run(ctx context.Context, port Port) error {
	switch {
	case g.cfg.NodeID == "" || len(g.cfg.NodeID) > maxSender:
		return fmt.Errorf("gossip: node ID %q: %w", g.cfg.NodeID, errdefs.ErrInvalidArgument)
	case len(g.cfg.Meta) > maxMeta:
		return fmt.Errorf("gossip: metadata has %d bytes, %d are allowed: %w", len(g.cfg.Meta), maxMeta, errdefs.ErrInvalidArgument)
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

// Leave tells the others that this node is leaving the cluster for good. It works
// only while Run is running.
func (g *Gossip) Leave(ctx context.Context) error {
	list := g.current()
	if list == nil {
		return fmt.Errorf("leave gossip: not running: %w", errdefs.ErrFailedPrecondition)
	}
	patience := time.Second
	if at, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(at))
	}
	if err := list.Leave(max(patience, time.Millisecond)); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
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

// Lookup returns one other node.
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

// Unreachable reports whether a node's host cannot be reached from here.
func (g *Gossip) Unreachable(nodeID string) bool { return g.Reachability(nodeID) == Unreachable }

// DaemonDown reports whether a node's host answers although its daemon does not.
func (g *Gossip) DaemonDown(nodeID string) bool { return g.Reachability(nodeID) == DaemonDown }

// Addr returns a node's address if it answers there: gossip learns of a new address
// before the managers can agree on it. For a node that does not answer, the
// managers may know a better one.
func (g *Gossip) Addr(nodeID string) (string, bool) {
	m, _ := g.Lookup(nodeID)
	return m.Addr.String(), m.Reachability == Alive && m.Addr.IsValid()
}

// Isolated reports whether there are other nodes and all of them are unreachable.
// Then this node is probably the one that is cut off.
func (g *Gossip) Isolated() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.peers {
		if p.Reachability != Unreachable {
			return false
		}
	}
	return len(g.peers) > 0
}

// Refresh makes a change of Advertise, Peers or Admit take effect at once.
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
		default: // an ICMP error, or no memory
			g.log.Debug("read packet", zap.Error(err))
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
		if c, ok := decodeCall(body); ok {
			g.send(kindPong, call{c.nonce, g.advertised()}, from)
			g.hint(sender, g.reach(sender, c.addr))
			g.pingedBy(sender)
		}
	case kindPong:
		if c, ok := decodeCall(body); ok {
			c.addr = g.reach(sender, c.addr)
			g.answered(sender, c)
			g.hint(sender, c.addr) // it may answer a broadcast ping
		}
	case kindSuspect:
		g.accused(sender, string(body))
	case kindProbe:
		g.asked(string(body))
	case kindAgree:
		g.agreed(sender, string(body))
	}
}

func (g *Gossip) reach(nodeID string, addr netip.AddrPort) netip.AddrPort {
	return g.cfg.Reach(nodeID, addr)
}

func (g *Gossip) send(k kind, c call, to netip.AddrPort) {
	if packet, err := g.keys.seal(k, g.cfg.NodeID, c.encode()); err == nil {
		_ = g.net.Write(packet, to) // may be lost, like any packet
	}
}

// accept passes streams to the current memberlist.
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

// Watch returns a channel that receives when something about a node has changed,
// until stop is called. Several changes may cause one notification.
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

// changed notifies the watchers. The caller holds g.mu.
func (g *Gossip) changed() {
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
	return netip.AddrPort{}
}
