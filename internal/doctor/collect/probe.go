package collect

import (
	"cmp"
	"context"
	"encoding/json"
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

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/rpc"
	"shoal/internal/api"
	"shoal/internal/doctor"
	"shoal/network/netkit"
	"shoal/network/overlay"
)

// Two nodes check each other's ports together. The examining node sends the other a
// request. While that is under way, both send probes to each other's UDP ports and
// listen for them, and the other node connects back. This checks each port in each
// direction separately.

const (
	// probeEvery is the interval between probes, and minRounds their minimum number. At
	// 30% packet loss, all eight are lost once in 15,000 times.
	probeEvery = 40 * time.Millisecond
	minRounds  = 8
	// echoTime is how long a node listens and connects for another before it reports
	// that nothing arrived.
	echoTime = 1200 * time.Millisecond
	// dialTime limits an attempt to connect.
	dialTime = 1200 * time.Millisecond
	// maxEchoes is how many nodes are served at a time.
	maxEchoes = 32
)

// The UDP ports of a node, as numbered in probes.
const (
	wayGossip = 1
	wayTunnel = 2
	wayWire   = 3
)

type probeRequest struct {
	ID   netkit.ProbeID
	Wire bool `json:",omitempty"` // check WireGuard's port, too
}

// probeReply describes the answering node, and the connections from the node that asks.
type probeReply struct {
	Received, Answered time.Time

	Listened bool   // it could listen for probes
	Gossip   bool   // a probe arrived at gossip's port
	Tunnel   bool   // a probe arrived at the tunnel's port
	Wire     bool   // a probe arrived at WireGuard's port
	Back     string // why it could not connect to the asking node; "" if it could

	Conflict bool `json:",omitempty"` // the leader refuses an address or a key of it

	Leader  string // ID of the leader, if known; only from managers
	Applied uint64
	Session bool // it leads, and has a session with the asking node
}

// PathProbe is the path of probe requests, the only ones that a worker answers.
const PathProbe = "/shoal/echo"

// Prober answers other nodes' probe requests.
type Prober struct {
	node *Node
	room chan struct{}
}

// NewProber returns a Prober for a node.
func NewProber(n *Node) *Prober { return &Prober{node: n, room: make(chan struct{}, maxEchoes)} }

// Answer serves only members of the cluster. It connects only to the address that the
// managers or gossip have for the asking node.
func (e *Prober) Answer(r *http.Request) (any, error) {
	out := probeReply{Received: time.Now()}
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return nil, err
	}
	peer, port, err := e.node.peer(nodeID)
	if err != nil {
		return nil, err
	}
	var q probeRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage("unreadable request for an echo: " + err.Error())
	}
	select {
	case e.room <- struct{}{}:
		defer func() { <-e.room }()
	default:
		return nil, errdefs.ErrUnavailable.WithMessage("this node examines its ports with many others at the moment")
	}
	ctx, cancel := context.WithTimeout(r.Context(), e.node.limit(echoTime))
	defer cancel()

	var dial sync.WaitGroup
	dialled := make(chan struct{})
	dial.Go(func() {
		defer close(dialled)
		if err := e.node.tryTCP(ctx, peer); err != nil {
			out.Back = reason(err)
		}
	})
	if probes, err := netkit.OpenProbes(ctx); err == nil {
		defer probes.Close()
		out.Listened = true
		e.node.targets(peer, port, q.Wire).send(ctx, probes, q.ID, func() bool {
			out.Gossip = probes.Heard(q.ID, wayGossip)
			out.Tunnel = probes.Heard(q.ID, wayTunnel)
			out.Wire = probes.Heard(q.ID, wayWire)
			return out.Gossip && out.Tunnel && (out.Wire || !q.Wire) && isClosed(dialled)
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

// peer returns a member of the cluster, and the port of the tunnels, according to the
// last state from the managers. A manager without a leader uses its own state.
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
	return p, 0, errdefs.ErrUnavailable.WithMessage("this node has not heard from the managers yet")
}

func peerOf(n *api.Node) api.Peer {
	at, _ := netip.ParseAddr(n.DataPath) // if it is invalid, that port is not checked
	return api.Peer{NodeID: n.ID, Hostname: n.Description.Hostname, Addr: n.Addr, Manager: n.Role == swarm.NodeRoleManager, DataPath: at, Second: n.Second, WireGuard: n.WireGuard}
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
		t[wayGossip] = a
	}
	if at := cmp.Or(n.addrs().TunnelTo(p.Addrs()), p.DataPath); at.IsValid() && tunnels != 0 {
		t[wayTunnel] = netip.AddrPortFrom(at, uint16(tunnels))
		if wire {
			t[wayWire] = netip.AddrPortFrom(at, overlay.WirePort(uint16(tunnels)))
		}
	}
	return t
}

// send sends probes until ctx ends, or until done returns true after the minimum number
// of rounds.
func (t targets) send(ctx context.Context, probes *netkit.Probes, id netkit.ProbeID, done func() bool) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for round := 1; ; round++ {
		for way, to := range t {
			probes.Send(to, id, way)
		}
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

// peerAddr returns the address of a peer. Gossip learns of a new one first.
func (n *Node) peerAddr(p api.Peer) string {
	if addr, ok := n.Hosts.Addr(p.NodeID); ok {
		return addr
	}
	if at := n.addrs().PortOf(p.Addrs()); at.IsValid() {
		return at.String()
	}
	return p.Addr
}

// addrs returns this node's addresses as the managers know them; zero before their first state.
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

// examine checks all ports between this node and a peer.
func (n *Node) examine(ctx context.Context, probes *netkit.Probes, p api.Peer, tunnels uint32, wire bool) doctor.Peer {
	out := doctor.Peer{
		ID: p.NodeID, Hostname: p.Hostname, Addr: n.peerAddr(p), Manager: p.Manager, Gossip: n.Hosts.Reachability(p.NodeID).String(),
	}
	if own := n.addrs(); own.Apart(p.Addrs()) {
		out.Apart, out.DataPath = true, netip.AddrPortFrom(p.DataPath, uint16(tunnels)).String()
		return out
	}
	out.Outbound.TCP.Tried = true
	id, udp := netkit.NewProbeID(), n.targets(p, tunnels, wire)
	if at, ok := udp[wayTunnel]; ok {
		out.DataPath = at.String()
	}
	e, rtt, err := n.exchange(ctx, probes, id, p.NodeID, out.Addr, udp)
	if err != nil {
		out.Outbound.TCP.Error = reason(err)
		return out
	}
	out.Inbound.TCP = doctor.Probe{Tried: true, Error: e.Back}
	out.Skew = rtt.skew(e)
	out.Within = max(time.Microsecond, (rtt.took-e.Answered.Sub(e.Received))/2)
	out.Leader, out.Applied, out.Session, out.Conflict = e.Leader, e.Applied, e.Session, e.Conflict
	if probes == nil || !e.Listened {
		return out
	}
	if _, ok := udp[wayGossip]; ok {
		out.Outbound.UDP, out.Inbound.UDP = heard(e.Gossip), heard(probes.Heard(id, wayGossip))
	}
	if _, ok := udp[wayTunnel]; ok {
		out.Outbound.Tun, out.Inbound.Tun = heard(e.Tunnel), heard(probes.Heard(id, wayTunnel))
	}
	if at, ok := udp[wayWire]; ok {
		out.WirePort = at.Port()
		out.Outbound.Wire, out.Inbound.Wire = heard(e.Wire), heard(probes.Heard(id, wayWire))
	}
	return out
}

func heard(ok bool) doctor.Probe {
	p := doctor.Probe{Tried: true}
	if !ok {
		p.Error = "no packet arrives"
	}
	return p
}

// roundTrip has the times of a request and its answer, by this node's clock.
type roundTrip struct {
	from, to time.Time
	took     time.Duration
}

// skew returns how far the clock of the node that answered is ahead.
func (r roundTrip) skew(e probeReply) time.Duration {
	return (e.Received.Sub(r.from) + e.Answered.Sub(r.to)) / 2
}

// exchange sends a probe request to a peer, while it sends probes to it and listens for
// the peer's.
func (n *Node) exchange(ctx context.Context, probes *netkit.Probes, id netkit.ProbeID, nodeID, addr string, udp targets) (e probeReply, rtt roundTrip, err error) {
	dialCtx, cancel := context.WithTimeout(ctx, n.limit(dialTime))
	defer cancel()
	// Connect first: the time for that would look like clock skew.
	conn, err := n.Cluster.Port.Dial(dialCtx, addr, cluster.ProtocolHTTP, ca.Peer{NodeID: nodeID})
	if err != nil {
		return e, rtt, err
	}
	defer conn.Close()
	t := rpc.Over(conn)
	defer t.CloseIdleConnections()

	sending, stop := context.WithCancel(ctx)
	var sender sync.WaitGroup
	if probes != nil {
		sender.Go(func() { udp.send(sending, probes, id, func() bool { return false }) })
	}
	rtt.from = time.Now()
	err = rpc.Ask(ctx, t, http.MethodPost, "https://"+addr+PathProbe, probeRequest{ID: id, Wire: udp[wayWire].IsValid()}, &e)
	rtt.to = time.Now()
	rtt.took = rtt.to.Sub(rtt.from)
	rtt.from, rtt.to = rtt.from.Round(0), rtt.to.Round(0)
	stop()
	sender.Wait()
	if err != nil {
		err = fmt.Errorf("it takes connections, and does not answer: %w", err)
	}
	return e, rtt, err
}

// reason returns why a node was not reached, without the address and the system call,
// which the reader knows.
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
