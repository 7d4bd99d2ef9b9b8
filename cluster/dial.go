package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// Dial connects to the expected node and completes the TLS handshake.
func (p *Port) Dial(ctx context.Context, addr, protocol string, expect ca.Peer) (*tls.Conn, error) {
	addr = p.reach(expect.NodeID, addr)
	conn, err := Dialer{p.cfg.Network}.dialTLS(ctx, addr, p.cfg.Credentials.ClientConfig(protocol, expect))
	if err != nil {
		return nil, err
	}
	id, err := ca.CertificateIdentity(conn.ConnectionState().PeerCertificates[0])
	if err == nil {
		err = p.check(id, protocol)
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return conn, nil
}

// DialExpired connects to a manager for HTTP/2 without a client certificate. It is used when this node's
// certificate has expired or the node may have been removed. The manager is verified as usual. To renew its
// certificate, the node then proves its identity over the connection; see ca.Prove.
func (p *Port) DialExpired(ctx context.Context, addr string, expect ca.Peer) (*tls.Conn, error) {
	return Dialer{p.cfg.Network}.dialTLS(ctx, p.reach(expect.NodeID, addr), p.cfg.Credentials.NoCertConfig(ProtocolHTTP, expect))
}

func (p *Port) reach(nodeID, addr string) string {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || p.cfg.Reach == nil {
		return addr
	}
	return p.cfg.Reach(nodeID, at).String()
}

// Dialer opens the connections that need no Port, such as those of a node that has no certificate yet.
type Dialer struct {
	Network hostnet.Network // Network is nil for the operating system's network.
}

// DialJoin connects to a manager for HTTP/2 with only a join token. It returns the
// cluster's root certificate, which the token pins.
func (d Dialer) DialJoin(ctx context.Context, addr string, token ca.Token) (*tls.Conn, *x509.Certificate, error) {
	conn, err := d.dialTLS(ctx, addr, ca.JoinConfig(ProtocolHTTP, token))
	if err != nil {
		return nil, nil, err
	}
	cs := conn.ConnectionState()
	root, err := ca.PinnedRoot(&cs, token)
	if err != nil {
		_ = conn.Close()
		return nil, nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return conn, root, nil
}

func (d Dialer) dialTLS(ctx context.Context, addr string, config *tls.Config) (*tls.Conn, error) {
	began := time.Now()
	connecting, stop := context.WithTimeout(ctx, handshakeTime)
	defer stop()
	conn, err := hostnet.OrWith(d.Network, StableSource).Dial(connecting, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	ctx, cancel := context.WithDeadline(ctx, began.Add(handshakeTimeout(roundTrip(conn))))
	defer cancel()
	return clientTLS(ctx, conn, addr, config)
}

// clientTLS completes the TLS handshake with the node at addr. It closes the connection if the handshake fails.
func clientTLS(ctx context.Context, conn net.Conn, addr string, config *tls.Config) (*tls.Conn, error) {
	t := tls.Client(watch(conn), config)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to %s: %w", addr, explainHandshake(err, time.Now()))
	}
	if !slices.Contains(config.NextProtos, t.ConnectionState().NegotiatedProtocol) {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to %s: the peer does not support protocol %s", addr, config.NextProtos[0])
	}
	return t, nil
}

// Resolver returns the address where a node listens.
type Resolver func(nodeID string) (addr string, err error)

// raftTimeout limits one raft request and its response on an open connection between managers. It must be
// long enough to write and fsync a log entry on a slow disk. A snapshot gets more time in proportion to its
// size.
const raftTimeout = 5 * time.Second

// RaftTransport returns a function that opens a raft transport on the cluster port. Use it as RaftConfig.Transport.
func (p *Port) RaftTransport(resolve Resolver) func() (raft.Transport, error) {
	return func() (raft.Transport, error) {
		layer := &raftLayer{port: p, resolve: resolve, open: map[*dialled]struct{}{}, streams: streams{open: map[*accepted]struct{}{}}}
		layer.ctx, layer.cancel = context.WithCancel(context.Background())
		return &raftTransport{layer, raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  layer,
			MaxPool: 3, // Each peer needs three connections: one for log entries, one for heartbeats and one for votes.
			Timeout: raftTimeout,
			// Pipelining is disabled. If a follower rejects an entry while the next entry is in flight, the
			// raft library can block forever on its own pipeline. The follower then gets no new entries, and
			// the leader cannot shut down.
			MaxRPCsInFlight: 1,
			Logger:          newRaftLogger(p.log.Named("raft").WithOptions(zap.IncreaseLevel(max(p.log.Level(), zap.WarnLevel)))),
		}), raft.ServerAddress(p.cfg.Credentials.Identity().NodeID)}, nil
	}
}

// raftTransport is a raft transport that uses this manager's node ID as its raft address, as the code in
// members.go does.
type raftTransport struct {
	Prober
	*raft.NetworkTransport
	self raft.ServerAddress
}

func (t *raftTransport) LocalAddr() raft.ServerAddress { return t.self }

// raftLayer implements raft.StreamLayer. The raft library does not authenticate peers, so the cluster port
// verifies that every peer is a manager. For outgoing connections, it also verifies the peer's node ID.
type raftLayer struct {
	port    *Port
	resolve Resolver
	streams streams
	ctx     context.Context // canceled by Close, to abort dials in progress
	cancel  context.CancelFunc

	mu   sync.Mutex
	open map[*dialled]struct{} // nil after Close was called
}

func (l *raftLayer) Addr() net.Addr { return l.port.listeners[ProtocolRaft].Addr() }

func (l *raftLayer) Accept() (net.Conn, error) {
	conn, err := l.port.listeners[ProtocolRaft].Accept()
	if err != nil {
		return nil, err
	}
	id, err := ca.CertificateIdentity(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
	if err != nil { // This cannot happen, because the cluster port has already parsed the certificate.
		_ = conn.Close()
		return nil, err
	}
	l.port.roundTrips.record(id.NodeID, conn)
	a := &accepted{conn, l, id}
	l.streams.add(a)
	return a, nil
}

// accepted is an incoming raft connection from another manager. The connection may stay open for days, during
// which the peer may be demoted or removed. Every read therefore checks that the peer is still allowed to use
// raft.
type accepted struct {
	net.Conn
	layer *raftLayer
	id    ca.Identity
}

func (a *accepted) Read(b []byte) (int, error) {
	n, err := a.Conn.Read(b)
	if err != nil {
		return n, err
	}
	if err := a.layer.port.check(a.id, ProtocolRaft); err != nil {
		return 0, err
	}
	return n, nil
}

func (a *accepted) Close() error {
	a.layer.streams.remove(a)
	return a.Conn.Close()
}

// Dial connects to another manager. The raft address of a manager is its node ID.
func (l *raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	nodeID := string(address)
	addr, err := l.resolve(nodeID)
	if err != nil {
		return nil, fmt.Errorf("find the address of manager %s: %w", nodeID, err)
	}
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	conn, err := l.port.Dial(ctx, addr, ProtocolRaft, ca.Peer{NodeID: nodeID, Role: ca.RoleManager})
	if err != nil {
		return nil, err
	}
	l.port.roundTrips.record(nodeID, conn)
	d := &dialled{conn, l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	l.open[d] = struct{}{}
	return d, nil
}

// Close closes the listener and all outgoing raft connections, so that raft does not wait for a timeout on a
// peer that does not respond.
func (l *raftLayer) Close() error {
	l.cancel()
	l.mu.Lock()
	open := l.open
	l.open = nil
	l.mu.Unlock()
	for d := range open {
		_ = d.Conn.(*tls.Conn).NetConn().Close()
	}
	return l.port.listeners[ProtocolRaft].Close()
}

type dialled struct {
	net.Conn
	layer *raftLayer
}

func (d *dialled) Close() error {
	d.layer.mu.Lock()
	delete(d.layer.open, d)
	d.layer.mu.Unlock()
	return d.Conn.Close()
}
