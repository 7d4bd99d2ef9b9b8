package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/spool"
)

// These protocols share the TCP port between nodes and are selected by ALPN.
const (
	ProtocolRaft   = "raft"   // Only managers may use this protocol.
	ProtocolHTTP   = "h2"     // Peers without a certificate may use this protocol. Each endpoint has its own access rule.
	ProtocolGossip = "gossip" // Any node of the cluster may use this protocol.
	// ProtocolUpgrade is HTTP/1.1, for requests from nodes that upgrade the connection to a raw stream.
	// HTTP/2 does not allow such upgrades.
	ProtocolUpgrade = "http/1.1"
	// ProtocolForward and ProtocolCarry are offered only in a cluster with a WireGuard network; see package
	// nodenet. ProtocolForward is open to peers without a certificate, and forwards the connection to a
	// manager's port. ProtocolCarry tunnels WireGuard packets where UDP is blocked.
	ProtocolForward = "shoal-forward"
	ProtocolCarry   = "shoal-carry"
)

// DefaultListenAddr is the default listen address, which is the same as in Docker Swarm.
const DefaultListenAddr = "0.0.0.0:2377"

// backlog is how many connections per protocol may wait for Accept after their TLS handshake. Further
// connections are closed.
const backlog = 128

// PortConfig configures a Port.
type PortConfig struct {
	Addr string // DefaultListenAddr if empty
	// InsideAddr is the port's address in the WireGuard network. It is set only if Addr does not include that address.
	InsideAddr  string
	Credentials *ca.Credentials
	// Admit may reject a node that has a valid certificate, for example a node that was removed or demoted.
	// It is called for every incoming and outgoing connection, and for every read from an incoming raft
	// stream.
	Admit   Admit
	Reach   Reach           // If Reach is nil, nodes are dialed at the given addresses.
	Network hostnet.Network // Network is nil for the operating system's network.
	Logger  *zap.Logger
}

// Reach returns the address to dial for a node that is known at addr: either addr itself, or the node's
// address in the other IP version. It must be fast.
type Reach func(nodeID string, addr netip.AddrPort) netip.AddrPort

// Admit decides whether a node may use a protocol. It uses the cluster's current state, which may be newer
// than the node's certificate. It must be fast.
type Admit func(id ca.Identity, protocol string) error

// Port is the single TCP port between nodes. It uses mutual TLS 1.3 and carries raft, HTTP or gossip. Only
// HTTP/2 and ProtocolForward are open to a peer without a certificate, because a node obtains its first
// certificate through these protocols; see PeerIdentity in package ca.
type Port struct {
	cfg          PortConfig
	log          *zap.Logger
	unauth       *connlimit.Limiter
	turns        *handshakeScheduler
	listeners    map[string]*protocolListener
	rejectServer *rejectServer
	ready        chan struct{}
	roundTrips   roundTrips
	// underlay is true if the port also accepts the two protocols for clusters with a WireGuard network
	// (ProtocolForward and ProtocolCarry).
	underlay atomic.Bool

	mu   sync.Mutex
	addr net.Addr
	open map[net.Conn]struct{} // open holds all connections that are in their handshake, waiting to be accepted, or in use.
}

// NewPort returns a Port, which Run opens. Callers may start serving the Port's listeners before Run is called.
func NewPort(cfg PortConfig) *Port {
	if cfg.Addr == "" {
		cfg.Addr = DefaultListenAddr
	}
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	p := &Port{
		cfg:       cfg,
		log:       cfg.Logger.Named("port"),
		unauth:    connlimit.New(maxUnauth, maxUnauthPerAddr),
		turns:     newHandshakeScheduler(),
		ready:     make(chan struct{}),
		open:      map[net.Conn]struct{}{},
		listeners: map[string]*protocolListener{},
	}
	for _, name := range []string{ProtocolRaft, ProtocolHTTP, ProtocolGossip, ProtocolForward, ProtocolCarry} {
		p.listeners[name] = newProtocolListener(p)
	}
	p.listeners[ProtocolUpgrade] = p.listeners[ProtocolHTTP]
	p.rejectServer = newRejectServer(newProtocolListener(p))
	return p
}

// Listener returns the listener for one protocol. Its connections are *tls.Conn values that have completed the handshake.
func (p *Port) Listener(protocol string) net.Listener { return p.listeners[protocol] }

// OfferUnderlay makes the port accept, from now on, the two protocols for clusters with a WireGuard network:
// forwarding connections to a manager (ProtocolForward) and tunneling WireGuard packets over TCP
// (ProtocolCarry).
func (p *Port) OfferUnderlay() { p.underlay.Store(true) }

// Ready returns a channel that is closed once the port is listening.
func (p *Port) Ready() <-chan struct{} { return p.ready }

// Addr returns the address on which the port listens, or nil if the port is not listening yet. If the port has two
// addresses, Addr returns the address in the WireGuard network, because other nodes use that address.
func (p *Port) Addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

// Run listens until ctx is canceled, then closes every incoming connection.
func (p *Port) Run(ctx context.Context) error {
	sockets, err := p.listen(ctx)
	if err != nil {
		return fmt.Errorf("listen for other nodes: %w", err)
	}
	p.mu.Lock()
	p.addr = sockets[len(sockets)-1].Addr()
	p.mu.Unlock()
	close(p.ready)

	var refusing, accepting, handshakes sync.WaitGroup
	refusing.Go(p.rejectServer.run)
	for _, socket := range sockets {
		p.log.Info("listening for other nodes", zap.Stringer("addr", socket.Addr()))
		accepting.Go(func() { p.accept(ctx, socket, &handshakes) })
	}
	accepting.Wait()

	for _, l := range p.listeners {
		_ = l.Close()
	}
	p.rejectServer.close()
	p.closeAll() // This call aborts pending handshakes.
	handshakes.Wait()
	p.closeAll() // closes connections whose handshake has just completed
	refusing.Wait()
	return nil
}

// listen opens the socket for Addr, followed by the socket for InsideAddr if that is set.
func (p *Port) listen(ctx context.Context) ([]net.Listener, error) {
	first, err := hostnet.OrWith(p.cfg.Network, acceptAfterData).Listen(ctx, "tcp", p.cfg.Addr)
	if err != nil {
		return nil, err
	}
	if p.cfg.InsideAddr == "" {
		return []net.Listener{first}, nil
	}
	options := func(network, addr string, c syscall.RawConn) error {
		return errors.Join(acceptAfterData(network, addr, c), BindBeforeAssigned(network, addr, c))
	}
	inside, err := hostnet.OrWith(p.cfg.Network, options).Listen(ctx, "tcp", p.cfg.InsideAddr)
	if err != nil {
		return nil, errors.Join(err, first.Close())
	}
	return []net.Listener{first, inside}, nil
}

// accept starts a handshake for each connection to a socket until ctx is canceled, and closes the socket.
func (p *Port) accept(ctx context.Context, socket net.Listener, handshakes *sync.WaitGroup) {
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer stop()
	defer socket.Close()
	usual := p.cfg.Credentials.ServerConfig(ProtocolRaft, ProtocolUpgrade, ProtocolHTTP, ProtocolGossip)
	all := p.cfg.Credentials.ServerConfig(ProtocolRaft, ProtocolUpgrade, ProtocolHTTP, ProtocolGossip, ProtocolForward, ProtocolCarry)
	for {
		p.turns.room()
		time.Sleep(p.unauth.TimeUntilEvictable(silentTime))
		conn, err := socket.Accept()
		if ctx.Err() != nil {
			if conn != nil {
				_ = conn.Close()
			}
			return
		}
		if err != nil {
			// The process has most likely run out of file descriptors. Existing connections keep working.
			p.log.Warn("accept", zap.Error(err))
			notify.Sleep(ctx, 50*time.Millisecond)
			continue
		}
		place := p.unauth.Add(conn.RemoteAddr(), func() { hostnet.Reset(conn) })
		tlsConfig := usual
		if p.underlay.Load() {
			tlsConfig = all
		}
		handshakes.Go(func() { p.handshake(ctx, conn, place, tlsConfig) })
	}
}

// handshake does the TLS handshake and passes the connection to its protocol's
// listener.
func (p *Port) handshake(ctx context.Context, raw net.Conn, place connlimit.Place, config *tls.Config) {
	under := &limitedConn{Conn: spool.New(raw), turn: &handshakeTurn{of: p.turns, keep: place.Keep}}
	under.budget.Store(handshakeBytes)
	conn := tls.Server(under, config)
	under.onClose = func() {
		place.Leave()
		p.forget(conn)
	}
	p.remember(conn)

	ctx, cancel := context.WithTimeout(ctx, unauthLifetime)
	defer cancel()
	err := conn.HandshakeContext(ctx)
	under.turn.end()
	_ = raw.SetReadDeadline(time.Time{})
	if err == nil {
		under.trust()
		err = p.admit(conn, under, place)
	}
	if err != nil {
		p.cfg.Credentials.NoteFailedHandshake(raw.RemoteAddr(), err)
		p.log.Debug("connection refused", zap.Stringer("from", raw.RemoteAddr()), zap.Error(err))
		linger(raw)
		_ = conn.Close()
	}
}

// admit identifies the peer and, if the peer is allowed, passes the connection to the listener for its protocol.
func (p *Port) admit(conn *tls.Conn, under *limitedConn, place connlimit.Place) error {
	cs := conn.ConnectionState()
	listener, ok := p.listeners[cs.NegotiatedProtocol]
	if !ok {
		return errors.New("no application protocol was negotiated in the TLS handshake")
	}
	id, err := ca.PeerIdentity(&cs)
	switch {
	case errors.Is(err, ca.ErrNoCertificate) && (cs.NegotiatedProtocol == ProtocolHTTP || cs.NegotiatedProtocol == ProtocolForward):
		// The connection is still unauthenticated. It counts toward the limits on unauthenticated connections
		// until it closes, and it has a short lifetime.
		under.expire(unauthLifetime)
	case err != nil:
		return err
	default:
		if err := p.check(id, cs.NegotiatedProtocol); err != nil {
			if listener == p.listeners[ProtocolHTTP] {
				under.expire(refusalTime)
				return p.rejectServer.deliver(conn, err)
			}
			return err
		}
		place.Leave()
	}
	return listener.deliver(conn)
}

// check decides whether a node may use a protocol, for connections in both
// directions.
func (p *Port) check(id ca.Identity, protocol string) error {
	if own := p.cfg.Credentials.Identity().ClusterID; id.ClusterID != own {
		return fmt.Errorf("node %s belongs to another cluster, %s: %w", id.NodeID, id.ClusterID, errdefs.ErrPermissionDenied)
	}
	if protocol == ProtocolRaft && id.Role != ca.RoleManager {
		return fmt.Errorf("node %s is not a manager and may not use raft: %w", id.NodeID, errdefs.ErrPermissionDenied)
	}
	if p.cfg.Admit != nil {
		if err := p.cfg.Admit(id, protocol); err != nil {
			return fmt.Errorf("node %s is not allowed to connect: %w", id.NodeID, err)
		}
	}
	return nil
}

func (p *Port) remember(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[c] = struct{}{}
}

func (p *Port) forget(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, c)
}

func (p *Port) closeAll() {
	p.mu.Lock()
	var all []net.Conn
	for c := range p.open {
		all = append(all, c)
	}
	p.mu.Unlock()
	for _, c := range all {
		_ = c.(*tls.Conn).NetConn().Close() // Close the connection without sending a TLS close_notify, which could block.
	}
}

// protocolListener is a net.Listener for admitted connections of one protocol.
type protocolListener struct {
	port   *Port
	conns  chan *tls.Conn
	once   sync.Once
	closed chan struct{}
}

func newProtocolListener(p *Port) *protocolListener {
	return &protocolListener{port: p, conns: make(chan *tls.Conn, backlog), closed: make(chan struct{})}
}

func (l *protocolListener) deliver(c *tls.Conn) error {
	select {
	case <-l.closed:
		return net.ErrClosed
	default:
	}
	select {
	case l.conns <- c:
		return nil
	default:
		return errors.New("too many connections for this protocol are waiting to be accepted")
	}
}

func (l *protocolListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *protocolListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *protocolListener) Addr() net.Addr {
	if a := l.port.Addr(); a != nil {
		return a
	}
	return unboundAddr(l.port.cfg.Addr)
}

// unboundAddr is the configured address of a port that does not listen yet.
type unboundAddr string

func (unboundAddr) Network() string  { return "tcp" }
func (a unboundAddr) String() string { return string(a) }
