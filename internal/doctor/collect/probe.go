package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/overlay"
)

// Two nodes check each other's ports together. The node that runs the check sends a request to the other
// node. While the request is in progress, both nodes send probes to each other's UDP ports and listen for the
// other's probes, and the other node opens a TCP connection back. This checks each port separately in each
// direction.

const (
	// probeEvery is the interval between probes, and minRounds is the minimum number of probes. At 30% packet
	// loss, all eight probes are lost in one of 15,000 checks.
	probeEvery = 40 * time.Millisecond
	minRounds  = 8
	// probeAnswerTimeout is how long a node that answers a probe request listens for probes and tries to connect back,
	// before it reports that nothing arrived.
	probeAnswerTimeout = 1200 * time.Millisecond
	// dialTime is the timeout for connecting to another node.
	dialTime = 1200 * time.Millisecond
	// maxConcurrentProbeRequests is the maximum number of probe requests from other nodes that are served at the same time.
	maxConcurrentProbeRequests = 32
)

// These numbers identify a node's UDP ports in probe packets.
const (
	probePortGossip    = 1
	probePortTunnel    = 2
	probePortWireGuard = 3
)

type probeRequest struct {
	ID   netkit.ProbeID
	Wire bool `json:",omitempty"` // check WireGuard's port, too
	// MTU is the size of the largest IP packets that the requesting node's tunnel sends. It is 0 if large
	// packets are not checked.
	MTU int `json:",omitempty"`
}

// probeReply describes the node that answers a probe request, and the connectivity from the requesting node.
type probeReply struct {
	Received, Answered time.Time

	Listened bool   // the answering node was able to listen for probes
	Gossip   bool   // a probe arrived at gossip's port
	Tunnel   bool   // a probe arrived at the tunnel's port
	Wire     bool   // a probe arrived at WireGuard's port
	Back     string // why the answering node could not connect to the requesting node; "" if it could

	BackIsOpen bool `json:",omitempty"` // the error in Back came after the port had accepted the connection

	// MTU is the size of the largest probes that the answering node sent, which is the smaller of the two
	// nodes' tunnel packet sizes. Largest is the size of the largest probe that it received.
	MTU     int `json:",omitempty"`
	Largest int `json:",omitempty"`

	Conflict bool `json:",omitempty"` // the leader rejects a tunnel address or key of the answering node

	Leader  string // ID of the leader, if known; only from managers
	Applied uint64
	Session bool // the answering node is the leader and has a session with the requesting node
}

// ProbeCall asks a node to test its connections to the calling node.
var ProbeCall = rpc.Call[probeRequest, probeReply]{
	Path: "/shoal/echo", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request for an echo",
}

// Prober answers other nodes' probe requests.
type Prober struct {
	node *Node
	room chan struct{}
}

// NewProber returns a Prober for a node.
func NewProber(n *Node) *Prober {
	return &Prober{node: n, room: make(chan struct{}, maxConcurrentProbeRequests)}
}

// Calls returns the RPC endpoints at which this node answers other nodes' connectivity tests.
func (e *Prober) Calls() []rpc.Endpoint {
	return []rpc.Endpoint{ProbeCall.Handle(e.answer), ConnectBackCall.Handle(e.connectBack)}
}

// answer handles another node's request for a connectivity test. It serves only members of the cluster, and
// connects back only to the address that the managers or gossip have recorded for the requesting node.
func (e *Prober) answer(r *http.Request, q probeRequest) (probeReply, error) {
	out := probeReply{Received: time.Now()}
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return probeReply{}, err
	}
	peer, port, err := e.node.peer(nodeID)
	if err != nil {
		return probeReply{}, err
	}
	select {
	case e.room <- struct{}{}:
		defer func() { <-e.room }()
	default:
		return probeReply{}, errdefs.ErrUnavailable.WithMessage("this node is busy with port checks for too many other nodes")
	}
	ctx, cancel := context.WithTimeout(r.Context(), e.node.limit(probeAnswerTimeout))
	defer cancel()

	var dial sync.WaitGroup
	dialled := make(chan struct{})
	dial.Go(func() {
		defer close(dialled)
		if err := e.node.tryTCP(ctx, peer); err != nil {
			back := failedTCP(err)
			out.Back, out.BackIsOpen = back.Error, back.IsOpen
		}
	})
	if probes, err := netkit.OpenProbes(ctx); err == nil {
		defer probes.Close()
		out.Listened = true
		udp := e.node.targets(peer, port, q.Wire)
		out.MTU = max(0, min(q.MTU, udp.tunnelMTU()))
		udp.send(ctx, probes, q.ID, out.MTU, func() bool {
			out.Largest = udp.largest(probes, q.ID)
			out.Gossip = probes.Heard(q.ID, probePortGossip)
			out.Tunnel = probes.Heard(q.ID, probePortTunnel)
			out.Wire = probes.Heard(q.ID, probePortWireGuard)
			return out.Gossip && out.Tunnel && (out.Largest >= q.MTU || out.MTU < q.MTU) && (out.Wire || !q.Wire) && isClosed(dialled)
		})
	}
	dial.Wait()
	if s := e.node.State(); s != nil {
		out.Conflict = s.Node.Conflict() != ""
	}
	if e.node.Store != nil {
		st := e.node.Cluster.Raft.Stats()
		out.Leader, out.Applied, out.Session = st.LeaderID, st.AppliedIndex, e.node.Session(nodeID)
	}
	out.Answered = time.Now()
	return out, nil
}

// peer returns a cluster member and the tunnel port from the last state that the managers sent. A manager
// that has not received a state from a leader uses its own store.
func (n *Node) peer(nodeID string) (p api.Peer, tunnels uint32, err error) {
	if s := n.State(); s != nil {
		if p, ok := s.Peers[nodeID]; ok {
			return p, s.DataPathPort, nil
		}
		return p, 0, errdefs.ErrPermissionDenied.WithMessage("node " + nodeID + " is not a member of this cluster")
	}
	if n.Store != nil {
		if o, ok := n.Store.View().Nodes.Get(nodeID); ok {
			return peerOf(o), n.DataPathPort, nil
		}
	}
	return p, 0, errdefs.ErrUnavailable.WithMessage("this node has not received any state from the managers yet")
}

func peerOf(n *api.Node) api.Peer {
	at, _ := netip.ParseAddr(n.DataPath) // If the address is invalid, the tunnel port is not checked.
	return api.Peer{
		NodeID:    n.ID,
		Hostname:  n.Description.Hostname,
		Addr:      n.Addr,
		Manager:   n.Role == swarm.NodeRoleManager,
		DataPath:  at,
		Second:    n.Second,
		WireGuard: n.WireGuard,
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// targets are a peer's UDP ports.
type targets map[byte]netip.AddrPort

func (n *Node) targets(p api.Peer, tunnels uint32, wire bool) targets {
	t := targets{}
	if a, err := netip.ParseAddrPort(n.peerAddr(p)); err == nil {
		t[probePortGossip] = a
	}
	if at := cmp.Or(n.addrs().TunnelTo(p.Addrs()), p.DataPath); at.IsValid() && tunnels != 0 {
		t[probePortTunnel] = netip.AddrPortFrom(at, uint16(tunnels))
		if wire {
			t[probePortWireGuard] = netip.AddrPortFrom(at, overlay.WirePort(uint16(tunnels)))
		}
	}
	return t
}

// send sends probes until ctx ends, or until done returns true after the minimum number
// of rounds. Unless mtu is zero, it also sends large probes to the tunnel's port.
func (t targets) send(ctx context.Context, probes *netkit.Probes, id netkit.ProbeID, mtu int, done func() bool) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for round := 1; ; round++ {
		for way, to := range t {
			probes.Send(to, id, way)
		}
		t.sendLarge(probes, id, mtu, round)
		if finished := done(); finished && round >= minRounds {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			done()
			return
		}
	}
}

// peerAddr returns the address of a peer node. It prefers the address from gossip, because gossip learns of
// an address change first.
func (n *Node) peerAddr(p api.Peer) string {
	if addr, ok := n.Hosts.Addr(p.NodeID); ok {
		return addr
	}
	if at := n.addrs().PortOf(p.Addrs()); at.IsValid() {
		return at.String()
	}
	return p.Addr
}

// addrs returns this node's addresses as the managers know them. The result is zero until the first state
// arrives from the managers.
func (n *Node) addrs() api.NodeAddrs {
	if s := n.State(); s != nil {
		return s.Node.Addrs()
	}
	return api.NodeAddrs{}
}

// tryTCP connects to a node and closes the connection.
func (n *Node) tryTCP(ctx context.Context, p api.Peer) error {
	conn, err := n.Cluster.Port.Dial(ctx, n.peerAddr(p), cluster.ProtocolHTTP, ca.Peer{NodeID: p.NodeID})
	if err != nil {
		return err
	}
	return conn.Close()
}

// probePeer checks all ports between this node and a peer.
func (n *Node) probePeer(ctx context.Context, probes *netkit.Probes, p api.Peer, tunnels uint32, wire bool) doctor.Peer {
	out := doctor.Peer{
		ID: p.NodeID, Hostname: p.Hostname, Addr: n.peerAddr(p), Manager: p.Manager, Gossip: n.Hosts.Reachability(p.NodeID).String(),
	}
	if own := n.addrs(); own.Apart(p.Addrs()) {
		out.Apart, out.DataPath = true, netip.AddrPortFrom(p.DataPath, uint16(tunnels)).String()
		return out
	}
	out.Outbound.TCP.Tried = true
	id, udp := netkit.NewProbeID(), n.targets(p, tunnels, wire)
	if at, ok := udp[probePortTunnel]; ok {
		out.DataPath = at.String()
	}
	e, rtt, err := n.exchange(ctx, probes, id, p.NodeID, out.Addr, udp)
	if err != nil {
		out.Outbound.TCP = failedTCP(err)
		return out
	}
	out.Inbound.TCP = doctor.Probe{Tried: true, Error: e.Back, IsOpen: e.BackIsOpen}
	out.Skew = rtt.skew(e)
	out.Within = max(time.Microsecond, (rtt.took-e.Answered.Sub(e.Received))/2)
	out.Leader, out.Applied, out.Session, out.Conflict = e.Leader, e.Applied, e.Session, e.Conflict
	if probes == nil || !e.Listened {
		return out
	}
	if _, ok := udp[probePortGossip]; ok {
		out.Outbound.UDP, out.Inbound.UDP = udpProbeResult(e.Gossip), udpProbeResult(probes.Heard(id, probePortGossip))
	}
	if _, ok := udp[probePortTunnel]; ok {
		out.Outbound.Tun, out.Inbound.Tun = udpProbeResult(e.Tunnel), udpProbeResult(probes.Heard(id, probePortTunnel))
		out.Inbound.Size = doctor.Size{Sent: e.MTU, Arrived: udp.largest(probes, id)}
		// A peer with a smaller MTU does not have to receive larger packets, because it announces its smaller
		// size to TCP clients.
		if e.MTU == udp.tunnelMTU() {
			out.Outbound.Size = doctor.Size{Sent: e.MTU, Arrived: e.Largest}
		}
	}
	if at, ok := udp[probePortWireGuard]; ok {
		out.WirePort = at.Port()
		out.Outbound.Wire, out.Inbound.Wire = udpProbeResult(e.Wire), udpProbeResult(probes.Heard(id, probePortWireGuard))
	}
	return out
}

func udpProbeResult(ok bool) doctor.Probe {
	p := doctor.Probe{Tried: true}
	if !ok {
		p.Error = "no packet arrives"
	}
	return p
}

// roundTrip holds the times at which a request was sent and its response arrived, measured by this node's clock.
type roundTrip struct {
	from, to time.Time
	took     time.Duration
}

// skew returns how far the clock of the answering node is ahead of this node's clock.
func (r roundTrip) skew(e probeReply) time.Duration {
	return (e.Received.Sub(r.from) + e.Answered.Sub(r.to)) / 2
}

// exchange sends a probe request to a peer node. While the request is in progress, it sends UDP probes to the
// peer and listens for the peer's probes.
func (n *Node) exchange(
	ctx context.Context,
	probes *netkit.Probes,
	id netkit.ProbeID,
	nodeID, addr string,
	udp targets,
) (e probeReply, rtt roundTrip, err error) {
	dialCtx, cancel := context.WithTimeout(ctx, n.limit(dialTime))
	defer cancel()
	// Connect before starting the measurement, because the connection setup time would look like clock skew.
	conn, err := n.Cluster.Port.Dial(dialCtx, addr, cluster.ProtocolHTTP, ca.Peer{NodeID: nodeID})
	if err != nil {
		return e, rtt, err
	}
	defer conn.Close()
	t := rpc.Over(conn)
	defer t.CloseIdleConnections()

	request := probeRequest{ID: id, Wire: udp[probePortWireGuard].IsValid(), MTU: udp.tunnelMTU()}
	sending, stop := context.WithCancel(ctx)
	var sender sync.WaitGroup
	if probes != nil {
		sender.Go(func() { udp.send(sending, probes, id, request.MTU, func() bool { return false }) })
	}
	rtt.from = time.Now()
	e, err = ProbeCall.Ask(ctx, rpc.ToHost(t, addr), request)
	rtt.to = time.Now()
	rtt.took = rtt.to.Sub(rtt.from)
	rtt.from, rtt.to = rtt.from.Round(0), rtt.to.Round(0)
	stop()
	sender.Wait()
	if err != nil {
		err = fmt.Errorf("the node accepts connections, but does not answer: %w", err)
	}
	return e, rtt, err
}

// failedTCP returns the result of a check of another node's TCP port that has failed.
func failedTCP(err error) doctor.Probe {
	op, isNetworkError := errors.AsType[*net.OpError](err)
	isOpen := !isNetworkError || op.Op != "dial"
	return doctor.Probe{Tried: true, Error: reason(err), Code: api.ReasonOf(err).Code, IsOpen: isOpen}
}

// reason returns a short description of why a node could not be reached. It leaves out the address and the
// system call, which the user does not need.
func reason(err error) string {
	var sys syscall.Errno
	var late net.Error
	switch {
	case errors.As(err, &sys):
		return sys.Error()
	case errors.As(err, &late) && late.Timeout():
		return "no answer"
	}
	return err.Error()
}
