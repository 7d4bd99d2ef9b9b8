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

// memberlist's settings. It only has to suspect nodes quickly: a false suspicion
// costs one packet from each node, and has no consequence. So these values are much
// more aggressive than memberlist could bear alone. DESIGN.md has the calculation
// and measurements.
const (
	// probeInterval: with n nodes, n-1 others probe each node once in n-1
	// intervals, so a node is probed about once per interval whatever n is.
	probeInterval = 100 * time.Millisecond
	// probeTimeout leaves the other half of the interval to indirect probes.
	probeTimeout   = 50 * time.Millisecond
	indirectChecks = 3
	// suspicionMult times the interval (and times log10 of n from 10 nodes on) is
	// how long a suspected node has to refute.
	suspicionMult = 1
	// maxAwareness bounds the factor by which a node that has problems itself
	// extends its probes.
	maxAwareness   = 4
	gossipInterval = 50 * time.Millisecond
	// pushPullInterval is how often the full state is exchanged with one other
	// node, over a stream. memberlist extends it from 32 nodes on.
	pushPullInterval = 10 * time.Second
	// deadInterval is how long memberlist still sends to dead nodes, which may only
	// be cut off.
	deadInterval  = 10 * time.Second
	streamTimeout = 3 * time.Second
)

// memberlistInstance is one memberlist with its transport. Each new address needs a
// new one.
type memberlistInstance struct {
	*memberlist.Memberlist
	transport *transport
}

// newMemberlistInstance starts a memberlist with the given address.
func (g *Gossip) newMemberlistInstance(addr netip.AddrPort) (*memberlistInstance, error) {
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
	cfg.TCPTimeout = streamTimeout
	cfg.DisableTcpPings = true    // probe.go does that better
	cfg.EnableCompression = false // see wellFormed
	cfg.DeadNodeReclaimTime = 1   // a dead node may come back at another address
	cfg.UDPBufferSize = maxPacket - sealedCost - maxSender
	cfg.Events, cfg.Alive, cfg.Delegate = events, events, events
	cfg.Logger = log.New(io.Discard, "", 0) // formats nothing
	if g.log.Core().Enabled(zap.DebugLevel) {
		cfg.Logger = log.New(memberlistLog{g.log.Named("memberlist")}, "", 0)
	}
	list, err := memberlist.Create(cfg)
	if err != nil {
		return nil, fmt.Errorf("start memberlist: %w", err)
	}
	return &memberlistInstance{list, t}, nil
}

// stop ends the memberlist without telling the others. l may be nil.
func (l *memberlistInstance) stop() {
	if l != nil {
		_ = l.Shutdown() // returns only the transport's error, which is always nil
	}
}

// memberlistLog writes memberlist's log lines at debug level. What an operator
// should see, this package logs itself.
type memberlistLog struct{ log *zap.Logger }

func (l memberlistLog) Write(line []byte) (int, error) {
	l.log.Debug(strings.TrimSpace(strings.TrimPrefix(string(line), "memberlist: ")))
	return len(line), nil
}

// events has memberlist's callbacks. memberlist mostly holds its own lock when it
// calls them, so they must not call it back.
type events struct {
	g         *Gossip
	transport *transport
}

func (e *events) over() bool { return e.transport.ctx.Err() != nil }

// NotifyAlive refuses nodes that do not belong to the cluster.
func (e *events) NotifyAlive(n *memberlist.Node) error {
	if n.Name == e.g.cfg.NodeID {
		return nil
	}
	if len(n.Name) > maxSender || !e.g.cfg.Admit(n.Name) {
		return fmt.Errorf("node %q is not of this cluster", n.Name)
	}
	if addr := nodeAddr(n); !usable(addr) {
		return fmt.Errorf("node %s is at no usable address: %s", n.Name, addr)
	}
	return nil
}

func (e *events) NotifyJoin(n *memberlist.Node) {
	if !e.over() && n.Name != e.g.cfg.NodeID {
		e.g.joined(n.Name, e.g.reach(n.Name, nodeAddr(n)), string(n.Meta))
	}
}

func (e *events) NotifyUpdate(n *memberlist.Node) { e.NotifyJoin(n) }

func (e *events) NotifyLeave(n *memberlist.Node) {
	if !e.over() && n.Name != e.g.cfg.NodeID {
		e.g.unlisted(n.Name)
	}
}

func (e *events) NodeMeta(int) []byte                 { return []byte(e.g.cfg.Meta) }
func (e *events) NotifyMsg([]byte)                    {}
func (e *events) GetBroadcasts(int, int) [][]byte     { return nil }
func (e *events) LocalState(bool) []byte              { return nil }
func (e *events) MergeRemoteState(buf []byte, _ bool) {}

func nodeAddr(n *memberlist.Node) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(n.Addr)
	return netip.AddrPortFrom(ip.Unmap(), n.Port)
}
