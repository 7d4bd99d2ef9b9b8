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
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/ca"
	"shoal/internal/connlimit"
	"shoal/internal/notify"
	"shoal/internal/spool"
)

// The protocols that share the port, selected by ALPN.
const (
	ProtocolRaft   = "raft"   // managers only
	ProtocolHTTP   = "h2"     // open to peers without a certificate; each endpoint has its own rule
	ProtocolGossip = "gossip" // any node of the cluster
	// ProtocolUpgrade is HTTP for nodes whose request turns its connection into a
	// stream, which HTTP/2 does not allow.
	ProtocolUpgrade = "http/1.1"
	// ProtocolForward and ProtocolCarry are offered only in a cluster with a WireGuard network; see
	// package nodenet. The first is open to peers without a certificate, and leads to a manager's port.
	// The second carries the network's packets where UDP is blocked.
	ProtocolForward = "shoal-forward"
	ProtocolCarry   = "shoal-carry"
)

// DefaultListenAddr is the same as Swarm's.
const DefaultListenAddr = "0.0.0.0:2377"

// backlog is how many connections per protocol may wait for Accept after their
// handshake. Further ones are closed.
const backlog = 128

// PortConfig configures a Port.
type PortConfig struct {
	Addr        string // DefaultListenAddr if empty
	Credentials *ca.Credentials
	// Admit may refuse a node with a valid certificate, for example one that was
	// removed or demoted. It is called for every connection, in and out, and for
	// every read from an incoming raft stream.
	Admit  Admit
	Reach  Reach // nil: nodes are dialed at the given addresses
	Logger *zap.Logger
}

// Reach returns the address to use for a node that is known at addr: that, or one of the other IP version. It
// must be fast.
type Reach func(nodeID string, addr netip.AddrPort) netip.AddrPort

// Admit decides whether a node may use a protocol, by the cluster's current state,
// which may be newer than the certificate. It must be fast.
type Admit func(id ca.Identity, protocol string) error

// Port is the one TCP port between nodes: mutual TLS 1.3, then raft, HTTP or gossip. Only
// HTTP/2 and ProtocolForward are open to a peer without a certificate, because a node gets its first one that
// way; see PeerIdentity in package ca.
type Port struct {
	cfg          PortConfig
	log          *zap.Logger
	unauth       *connlimit.Limiter
	turns        *turns
	listeners    map[string]*protocolListener
	rejectServer *rejectServer
	ready        chan struct{}
	roundTrips   roundTrips
	underlay     atomic.Bool // see OfferUnderlay

	mu   sync.Mutex
	addr net.Addr
	open map[net.Conn]struct{} // handshaking, waiting to be accepted, or in use
}

// NewPort returns a port; Run opens it. Its listeners may be served before that.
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
		turns:     newTurns(),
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

// Listener returns the listener for one protocol. Its connections are unwrapped
// *tls.Conn after the handshake, as net/http needs them for h2.
func (p *Port) Listener(protocol string) net.Listener { return p.listeners[protocol] }

// OfferUnderlay makes the port accept ProtocolForward and ProtocolCarry from now on.
func (p *Port) OfferUnderlay() { p.underlay.Store(true) }

// Ready is closed once the port listens.
func (p *Port) Ready() <-chan struct{} { return p.ready }

// Addr returns the address where the port listens, nil before it does.
func (p *Port) Addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

// Run listens until ctx ends, then closes every incoming connection.
func (p *Port) Run(ctx context.Context) error {
	inner, err := listenConfig().Listen(ctx, "tcp", p.cfg.Addr)
	if err != nil {
		return fmt.Errorf("listen for other nodes: %w", err)
	}
	p.mu.Lock()
	p.addr = inner.Addr()
	p.mu.Unlock()
	close(p.ready)
	p.log.Info("listening for other nodes", zap.Stringer("addr", inner.Addr()))

	stop := context.AfterFunc(ctx, func() { _ = inner.Close() })
	defer stop()

	var refusing sync.WaitGroup
	refusing.Go(p.rejectServer.run)

	var handshakes sync.WaitGroup
	usual := p.cfg.Credentials.ServerConfig(ProtocolRaft, ProtocolUpgrade, ProtocolHTTP, ProtocolGossip)
	all := p.cfg.Credentials.ServerConfig(ProtocolRaft, ProtocolUpgrade, ProtocolHTTP, ProtocolGossip, ProtocolForward, ProtocolCarry)
	for {
		p.turns.room()
		time.Sleep(p.unauth.Youth(silentTime))
		conn, err := inner.Accept()
		if ctx.Err() != nil {
			if conn != nil {
				_ = conn.Close()
			}
			break
		}
		if err != nil {
			// Most likely out of file descriptors. Open connections continue.
			p.log.Warn("accept", zap.Error(err))
			notify.Sleep(ctx, 50*time.Millisecond)
			continue
		}
		place := p.unauth.Add(conn.RemoteAddr(), func() { reset(conn) })
		tlsConfig := usual
		if p.underlay.Load() {
			tlsConfig = all
		}
		handshakes.Go(func() { p.handshake(ctx, conn, place, tlsConfig) })
	}

	for _, l := range p.listeners {
		_ = l.Close()
	}
	p.rejectServer.close()
	p.closeAll() // ends pending handshakes
	handshakes.Wait()
	p.closeAll() // closes connections whose handshake has just completed
	refusing.Wait()
	return nil
}

// handshake does the TLS handshake and passes the connection to its protocol's
// listener.
func (p *Port) handshake(ctx context.Context, raw net.Conn, place connlimit.Place, config *tls.Config) {
	under := &limitedConn{Conn: spool.New(raw), turn: &turn{of: p.turns, keep: place.Keep}}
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
		p.log.Debug("connection refused", zap.Stringer("from", raw.RemoteAddr()), zap.Error(err))
		linger(raw)
		_ = conn.Close()
	}
}

// admit identifies the peer and passes the connection on if it is allowed.
func (p *Port) admit(conn *tls.Conn, under *limitedConn, place connlimit.Place) error {
	cs := conn.ConnectionState()
	listener, ok := p.listeners[cs.NegotiatedProtocol]
	if !ok {
		return errors.New("no protocol was agreed on")
	}
	id, err := ca.PeerIdentity(&cs)
	switch {
	case errors.Is(err, ca.ErrNoCertificate) && (cs.NegotiatedProtocol == ProtocolHTTP || cs.NegotiatedProtocol == ProtocolForward):
		// Still unauthenticated: it counts towards the limits until it closes, and
		// has a short lifetime.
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
		return fmt.Errorf("node %s is of cluster %s: %w", id.NodeID, id.ClusterID, errdefs.ErrPermissionDenied)
	}
	if protocol == ProtocolRaft && id.Role != ca.RoleManager {
		return fmt.Errorf("node %s is not a manager and has no business with raft: %w", id.NodeID, errdefs.ErrPermissionDenied)
	}
	if p.cfg.Admit != nil {
		if err := p.cfg.Admit(id, protocol); err != nil {
			return fmt.Errorf("node %s is not admitted: %w", id.NodeID, err)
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
		_ = c.(*tls.Conn).NetConn().Close() // without a TLS close_notify, which could block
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
		return errors.New("nobody accepts connections of this protocol fast enough")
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
