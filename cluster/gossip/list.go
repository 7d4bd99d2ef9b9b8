package gossip

import (
	"fmt"
	"io"
	"log"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// These constants configure memberlist, so that it suspects nodes quickly. A false suspicion
// costs one packet from each node and has no other effect, so these values are much more aggressive than
// would be safe if memberlist alone decided that a node has failed.
const (
	// probeInterval is the time between a node's memberlist probes. In a cluster of n nodes, each of the n-1
	// other nodes probes a given node once every n-1 intervals. Every node is therefore probed about once per
	// interval, regardless of n.
	probeInterval = 100 * time.Millisecond
	// probeTimeout is half of the probe interval, which leaves the other half for indirect probes.
	probeTimeout   = 50 * time.Millisecond
	indirectChecks = 3
	// suspicionMult determines how long a suspected node has to refute the suspicion. That time is
	// suspicionMult times the probe interval, and is also multiplied by log10(n) in a cluster of n >= 10
	// nodes.
	suspicionMult = 1
	// maxAwareness is the maximum factor by which memberlist slows down its probes when the local node itself
	// seems unhealthy.
	maxAwareness   = 4
	gossipInterval = 50 * time.Millisecond
	// pushPullInterval is how often memberlist exchanges its full state with one other node over a TCP
	// stream. memberlist lengthens the interval in clusters of 32 or more nodes.
	pushPullInterval = 10 * time.Second
	// deadInterval is how long memberlist keeps sending gossip to nodes that it considers dead, because they
	// may only be cut off by a network partition.
	deadInterval  = 10 * time.Second
	streamTimeout = 3 * time.Second
)

// These intervals apply while the heartbeat finds the suspects; see heartbeat.go.
const (
	slowProbeInterval    = 2 * time.Second
	slowGossipInterval   = time.Second
	slowPushPullInterval = time.Minute
)

// memberlistInstance is one memberlist with its transport. A new instance is needed whenever this node's
// address or memberlist's timers change.
type memberlistInstance struct {
	*memberlist.Memberlist
	transport    *transport
	hasHeartbeat bool // hasHeartbeat is true if the timers are slow, and the heartbeat runs beside them.
}

// newMemberlistInstance starts a memberlist with the given address, and the heartbeat if it is wanted.
func (g *Gossip) newMemberlistInstance(addr netip.AddrPort, hasHeartbeat bool) (*memberlistInstance, error) {
	t := newTransport(g.net, &g.keys, g.cfg.NodeID, addr, g)
	events := &events{g: g, transport: t}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name = g.cfg.NodeID
	cfg.Transport = t
	cfg.BindPort = int(addr.Port())
	cfg.AdvertisePort = int(addr.Port())
	cfg.RequireNodeNames = true
	cfg.ProbeInterval = probeInterval
	cfg.ProbeTimeout = probeTimeout
	cfg.IndirectChecks = indirectChecks
	cfg.SuspicionMult = suspicionMult
	cfg.AwarenessMaxMultiplier = maxAwareness
	cfg.GossipInterval = gossipInterval
	cfg.GossipToTheDeadTime = deadInterval
	cfg.PushPullInterval = pushPullInterval
	if hasHeartbeat {
		cfg.ProbeInterval = slowProbeInterval
		cfg.AwarenessMaxMultiplier = 1
		cfg.GossipInterval = slowGossipInterval
		cfg.PushPullInterval = slowPushPullInterval
	}
	cfg.DelegateProtocolMax = g.protocol
	cfg.TCPTimeout = streamTimeout
	cfg.DisableTcpPings = true    // The TCP probes in probe.go replace memberlist's TCP pings.
	cfg.EnableCompression = false // Compression is off so that packets can be validated; see split.
	cfg.DeadNodeReclaimTime = 1   // This lets a dead node rejoin immediately with a different address.
	cfg.UDPBufferSize = maxPacket - sealedCost - maxSender
	cfg.Events, cfg.Alive, cfg.Delegate = events, events, events
	cfg.Logger = log.New(io.Discard, "", 0) // With io.Discard, the logger does not even format its messages.
	if g.log.Core().Enabled(zap.DebugLevel) {
		cfg.Logger = log.New(memberlistLog{g.log.Named("memberlist")}, "", 0)
	}
	list, err := memberlist.Create(cfg)
	if err != nil {
		return nil, fmt.Errorf("start memberlist: %w", err)
	}
	if hasHeartbeat {
		g.wg.Go(func() { g.sendHeartbeats(t.ctx) })
	}
	return &memberlistInstance{list, t, hasHeartbeat}, nil
}

// stop shuts down the memberlist without notifying the other nodes. l may be nil.
func (l *memberlistInstance) stop() {
	if l != nil {
		_ = l.Shutdown() // Shutdown returns only the transport's error, which is always nil.
	}
}

// memberlistLog writes memberlist's log lines at debug level. This package logs the events that matter to an
// operator itself.
type memberlistLog struct{ log *zap.Logger }

func (l memberlistLog) Write(line []byte) (int, error) {
	l.log.Debug(strings.TrimSpace(strings.TrimPrefix(string(line), "memberlist: ")))
	return len(line), nil
}

// events implements memberlist's callbacks. memberlist usually holds its own lock while it calls them, so the
// callbacks must not call back into memberlist.
type events struct {
	g         *Gossip
	transport *transport
}

func (e *events) over() bool { return e.transport.ctx.Err() != nil }

// NotifyAlive refuses nodes that do not belong to the cluster. It also records the protocol of the other nodes,
// because memberlist reports no update if a node restarts with another release before it counts as dead.
func (e *events) NotifyAlive(n *memberlist.Node) error {
	if n.Name == e.g.cfg.NodeID {
		return nil
	}
	if len(n.Name) > maxSender || !e.g.cfg.Admit(n.Name) {
		return fmt.Errorf("node %q does not belong to this cluster", n.Name)
	}
	if addr := nodeAddr(n); !usable(addr) {
		return fmt.Errorf("node %s has an unusable address: %s", n.Name, addr)
	}
	e.g.noteProtocol(n.Name, n.DMax)
	return nil
}

func (e *events) NotifyJoin(n *memberlist.Node) {
	if !e.over() && n.Name != e.g.cfg.NodeID {
		e.g.joined(n.Name, e.g.reach(n.Name, nodeAddr(n)))
	}
}

func (e *events) NotifyUpdate(n *memberlist.Node) { e.NotifyJoin(n) }

func (e *events) NotifyLeave(n *memberlist.Node) {
	if !e.over() && n.Name != e.g.cfg.NodeID {
		e.g.unlisted(n.Name)
	}
}

// NodeMeta announces that this node can be part of a ring. Nodes before api.Version07 form a ring only if all nodes do that.
func (e *events) NodeMeta(int) []byte {
	if e.g.cfg.Ring {
		return []byte("ring")
	}
	return nil
}

func (e *events) NotifyMsg([]byte)                    {}
func (e *events) GetBroadcasts(int, int) [][]byte     { return nil }
func (e *events) LocalState(bool) []byte              { return nil }
func (e *events) MergeRemoteState(buf []byte, _ bool) {}

func nodeAddr(n *memberlist.Node) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(n.Addr)
	return netip.AddrPortFrom(ip.Unmap(), n.Port)
}
