package nodenet

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/internal/api"
	"shoal/internal/link"
	"shoal/internal/notify"
)

// In cluster.ProtocolCarry, each end sends the public key that it uses, if it knows the other node. The
// rest of the connection belongs to the devices.

const (
	// redialAfter is how long a connection may deliver nothing before another is tried, besides the time that
	// dialing took. A NAT that has a new address drops its packets without a reset, and TCP would send them
	// again for a quarter of an hour. The new connection must work before gossip reports the node as gone.
	redialAfter = time.Second
	// unacknowledged is that limit at the relay's end, which cannot dial, and the most at the other.
	unacknowledged = 10 * time.Second
	// keepAlive only frees the relay's end of a lost connection: the devices check one that they use.
	keepAlive = 10 * time.Minute
)

// dialRelays keeps a connection to each relay that UDP does not reach, until ctx ends.
func (o *Outside) dialRelays(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	dialing := map[netip.Addr]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.unreached:
		}
		o.mu.Lock()
		relays := o.relays
		o.mu.Unlock()
		for addr, stop := range dialing {
			if !slices.Contains(relays, addr) {
				stop()
				delete(dialing, addr)
			}
		}
		for _, addr := range relays {
			if dialing[addr] == nil {
				var one context.Context
				one, dialing[addr] = context.WithCancel(ctx)
				all.Go(func() { o.keepCarrying(one, addr) })
			}
		}
	}
}

func (o *Outside) keepCarrying(ctx context.Context, relay netip.Addr) {
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		dialed := time.Now()
		p, conn, err := o.dialRelay(ctx, relay)
		if err == nil {
			began := time.Now()
			limit := min(redialAfter+began.Sub(dialed), unacknowledged)
			if err = o.carry(ctx, p.NodeID, conn, limit); time.Since(began) > maxRestart {
				pause = minPause
			}
		}
		o.log.Debug("no TCP connection to a relay; retrying", zap.Stringer("relay", relay), zap.Error(err))
		if o.Offline() { // this may be its only way back
			pause = min(pause, maxRestart)
		}
		if !notify.Sleep(ctx, jitter(pause)) {
			return
		}
	}
}

// dialRelay connects to the relay that has an address inside.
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
	o.log.Debug("a node's TCP connection for packets has ended", zap.String("node", id.NodeID), zap.Error(err))
}

// carry gives a connection to the device until it or ctx ends, the node is removed, or nothing is
// acknowledged within limit. It closes conn.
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
		return fmt.Errorf("node %s is not in the network", nodeID)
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
		_ = tcp.SetKeepAlivePeriod(keepAlive) // fails only if it is closed
	}
	if o.Offline() { // with a session it knows better: a lost manager has the node ID of its successor
		o.introduce(nodeID, theirs.String())
	}
	o.log.Info("exchanging packets with a node over TCP", zap.String("node", nodeID), zap.Stringer("addr", conn.RemoteAddr()))
	return o.cfg.Device.Carry(ctx, p.Addr, conn)
}
