package nodenet

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/link"
)

// The protocol cluster.ProtocolCarry tunnels WireGuard packets over TLS where UDP is blocked. Each end first
// sends its WireGuard public key, provided that it knows the other node. After that, the connection is handed
// to the WireGuard devices, which send their packets over it.

const (
	// redialAfter is how long a connection may fail to deliver data before a new connection is dialed; the
	// time that dialing took is added to it. A NAT whose IP address has changed drops the connection's
	// packets without sending a reset, and TCP would retransmit them for 15 minutes. The new connection must
	// work before gossip reports the node as unreachable.
	redialAfter = time.Second
	// unacknowledged is how long sent data may stay unacknowledged before the relay, which cannot redial,
	// closes the connection. It is also the upper limit of that timeout on the dialing node.
	unacknowledged = 10 * time.Second
	// keepAlive is the TCP keepalive period. It only serves to release the relay's end of a dead connection,
	// because the WireGuard devices check the connections that they use.
	keepAlive = 10 * time.Minute
)

// dialRelays maintains a TCP connection to each relay that cannot be reached over UDP, until ctx is canceled.
func (o *Outside) dialRelays(ctx context.Context) error {
	var dialing reconcile.Workers[netip.Addr]
	defer dialing.Wait()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.unreached:
		}
		o.mu.Lock()
		relays := o.relays
		o.mu.Unlock()
		dialing.Retain(func(addr netip.Addr) bool { return slices.Contains(relays, addr) })
		for _, addr := range relays {
			dialing.Start(ctx, addr, func(ctx context.Context) { o.keepCarrying(ctx, addr) })
		}
	}
}

func (o *Outside) keepCarrying(ctx context.Context, relay netip.Addr) {
	backoff := reconcile.Backoff{Min: minPause, Max: maxPause, Jitter: jitter}
	for range backoff.Attempts(ctx) {
		dialed := time.Now()
		p, conn, err := o.dialRelay(ctx, relay)
		if err == nil {
			began := time.Now()
			limit := min(redialAfter+began.Sub(dialed), unacknowledged)
			err = o.carry(ctx, p.NodeID, conn, limit)
			if time.Since(began) > maxRestart {
				backoff.Reset()
			}
		}
		o.log.Debug("no TCP connection to a relay; retrying", zap.Stringer("relay", relay), zap.Error(err))
		if o.Offline() { // The node has no session with the leader, and this relay may be its only way to reconnect, so retry sooner.
			backoff.Limit(maxRestart)
		}
	}
}

// dialRelay connects to the relay that has the given IP address inside the WireGuard network.
func (o *Outside) dialRelay(ctx context.Context, relay netip.Addr) (api.UnderlayPeer, *tls.Conn, error) {
	o.mu.Lock()
	peers, contacts := o.view.Peers, o.contacts
	o.mu.Unlock()
	i := slices.IndexFunc(peers, func(p api.UnderlayPeer) bool { return p.Addr == relay })
	if i < 0 {
		return api.UnderlayPeer{}, nil, fmt.Errorf("no node has address %s", relay)
	}
	p := peers[i]
	conn, err := firstConn(ctx, addrsOf(p, contacts), func(ctx context.Context, addr string) (*tls.Conn, error) {
		return o.Port.Dial(ctx, addr, cluster.ProtocolCarry, ca.Peer{NodeID: p.NodeID})
	})
	return p, conn, err
}

func (o *Outside) acceptCarry(ctx context.Context, conn *tls.Conn) {
	id, err := ca.PeerIdentity(new(conn.ConnectionState()))
	if err == nil {
		err = o.carry(ctx, id.NodeID, conn, unacknowledged)
	}
	o.log.Debug("TCP connection that carried a node's WireGuard packets was closed", zap.String("node", id.NodeID), zap.Error(err))
}

// carry hands a TCP connection to the WireGuard device. It returns when the connection closes, ctx is
// canceled, the peer node is removed, or sent data is not acknowledged within limit. It closes conn.
func (o *Outside) carry(ctx context.Context, nodeID string, conn *tls.Conn, limit time.Duration) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer closeWith(ctx, conn)()
	o.mu.Lock()
	p, known := o.view.Peer(nodeID)
	own := o.private.PublicKey()
	o.streams[&end] = nodeID
	o.mu.Unlock()
	defer func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.streams, &end)
	}()
	if !known {
		return fmt.Errorf("node %s is not in the WireGuard network", nodeID)
	}
	_ = conn.SetDeadline(time.Now().Add(reachTime))
	if _, err := conn.Write(own[:]); err != nil {
		return err
	}
	var theirs wgtypes.Key
	if _, err := io.ReadFull(conn, theirs[:]); err != nil {
		return fmt.Errorf("read the key of node %s: %w", nodeID, err)
	}
	_ = conn.SetDeadline(time.Time{})
	if tcp := link.TCP(conn); tcp != nil {
		giveUpAfter(tcp, limit)
		_ = tcp.SetKeepAlivePeriod(keepAlive) // This call fails only if the connection is closed.
	}
	// Accept the peer's key only while there is no session with the leader, whose information is more
	// reliable: a failed manager has the same node ID as the manager that was restored in its place.
	if o.Offline() {
		o.introduce(nodeID, theirs.String())
	}
	o.log.Info("exchanging WireGuard packets with a node over TCP", zap.String("node", nodeID), zap.Stringer("addr", conn.RemoteAddr()))
	return o.cfg.Device.Carry(ctx, p.Addr, conn)
}
