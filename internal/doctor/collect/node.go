package collect

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/cluster/gossip"
	"shoal/cluster/nodenet"
	"shoal/cluster/rpc"
	"shoal/cluster/store"
	"shoal/internal/alert"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/internal/control"
	"shoal/internal/doctor"
	"shoal/network/inuse"
	"shoal/network/netkit"
	"shoal/network/wireguard"
	"shoal/service"
	"shoal/service/volumeapi"
	"shoal/task"
)

// Node provides access to the parts of a node.
type Node struct {
	NodeID       string
	DataPathPort uint32
	State        func() *api.NodeState // last state from the managers; nil before the first
	Kept         func() bool           // State is the one that the node kept on disk
	Managers     *rpc.Managers
	Hosts        *gossip.Gossip
	Cluster      *cluster.Node
	Credentials  *ca.Credentials
	RenewalDue   func() time.Time

	Network interface {
		Differences() ([]string, error)
		WireGuard() api.WireGuard
	}
	Mesh       interface{ Differs() (string, error) }
	Routes     Routes
	Names      interface{ Problem() string }
	WireGuard  *wireguard.Device                                                   // nil if encrypted networks are not possible
	Underlay   *nodenet.Network                                                    // nil if the node cannot be part of one
	Paths      func(ctx context.Context, measure bool) (api.UnderlayStatus, error) // through Underlay
	InUse      *inuse.Watcher
	Floating   interface{ HeldAddrs() []api.HeldAddr }
	Containers func(ctx context.Context, clusterID string) ([]task.Container, error)
	HeldBy     func(ctx context.Context, p api.Port) (owner string, err error)
	// FileSystem measures the one with the engine's data. ImagesStuck says why no image can be
	// removed although it is too full.
	FileSystem  func(context.Context) (api.FileSystem, error)
	ImagesStuck func() string

	// Store is set on managers only.
	Store *store.Store
	// Session reports whether this manager leads and has a session with a node.
	Session func(nodeID string) bool
	// Refused says why this node does not follow the leader that it found; "" if it does.
	Refused func() string
	// Replaced reports whether this node is a manager that others have replaced.
	Replaced func() bool
}

// Routes serves HTTP routes.
type Routes interface {
	Differs() (string, error)
	// LeftTo says which service serves HTTP requests instead; "" if there is none.
	LeftTo() string
}

// lacking returns an address if none of the host's interfaces has it; "" otherwise, or if that is unknown.
func lacking(addr string) string {
	own, err := net.InterfaceAddrs()
	if err != nil || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), addr+"/") }) {
		return ""
	}
	return addr
}

// facts returns the facts about a node in a cluster.
func (n *Node) facts(ctx context.Context) doctor.Member {
	f := doctor.Member{Certificate: n.certificateFacts(), Addresses: n.InUse.Conflicts(), Refused: n.Refused(), Replaced: n.Replaced()}
	state := n.State()
	var parts sync.WaitGroup
	parts.Go(func() { f.EngineDisk = n.engineDisk(ctx, state) })
	if state != nil {
		f.Names, f.Floating, f.Conflict = nameClashes(state), n.held(state), state.Node.Conflict()
		f.Lacks = lacking(state.Node.DataPath)
		parts.Go(func() { f.NoIPv6 = noIPv6(state) })
		parts.Go(func() { f.Drift = n.drift(ctx, state) })
		parts.Go(func() { f.Ports = n.heldPorts(ctx, state) })
		parts.Go(func() { f.Encryption = n.encryptionFacts(state) })
	} else {
		state = n.remembered()
	}
	parts.Go(func() { f.Underlay = n.underlayFacts(ctx, state) })
	parts.Go(func() { f.Peers = n.examineAll(ctx, state) })
	parts.Wait()
	for _, p := range f.Peers {
		f.Session = f.Session || p.Session
	}
	if n.Store != nil {
		f.Nodes, f.Floating = nodeFacts(n.Store.View()), clusterapi.AddressesIn(n.Store.View())
		if d, waiting := audit.Waiting(n.Store.View()); d != nil {
			f.Audit = &doctor.AuditDelivery{To: d.To, Problem: d.Problem, Since: d.Since, Waiting: waiting}
		}
		if cl := n.Store.View().Cluster(); cl != nil {
			f.Backup = doctor.Backup{Last: cl.BackupAt, Every: clusterapi.BackupEvery(cl)}
		}
		f.Volumes, f.Receivers = volumeapi.In(n.Store.View()), alert.In(n.Store.View())
		f.Unprotected = volumeapi.Unprotected(n.Store.View())
		f.JobLeftovers = jobLeftovers(n.Store.View())
		st := n.Cluster.Raft.Stats()
		f.Raft = &doctor.Raft{State: st.State, Leader: st.LeaderID, Applied: st.AppliedIndex, Last: st.LastIndex}
		for _, s := range st.Servers {
			if s.Voter {
				f.Raft.Voters++
			}
		}
	}
	return f
}

// noIPv6 returns why containers here have no IPv6 addresses; "" if they do, or no network has any.
func noIPv6(s *api.NodeState) string {
	for _, n := range s.Networks {
		if !n.IPv6.IsValid() || s.Node == nil || s.Node.Networkless != "" {
			continue
		}
		if err := netkit.CheckIPv6(); err != nil {
			return err.Error()
		}
		return ""
	}
	return ""
}

// held returns the floating addresses that this node should hold.
func (n *Node) held(s *api.NodeState) (all []api.AddressStatus) {
	for _, a := range s.Addresses {
		one := api.AddressStatus{Address: a.String(), NodeID: s.Node.ID, Node: s.Node.Description.Hostname}
		for _, h := range n.Floating.HeldAddrs() {
			if h.Addr == a.Addr() {
				one.Held, one.Problem = h.Problem == "", h.Problem
			}
		}
		all = append(all, one)
	}
	return all
}

// engineDisk measures the disk with the engine's data.
func (n *Node) engineDisk(ctx context.Context, s *api.NodeState) *doctor.EngineDisk {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	fs, err := n.FileSystem(ctx)
	if err != nil {
		return nil // the engine does not answer, which has a finding of its own
	}
	d := &doctor.EngineDisk{FileSystem: fs, Stuck: n.ImagesStuck()}
	if s != nil {
		d.ImageGC = s.ImageGC
	}
	return d
}

// nodeFacts returns what the managers know of all nodes.
func nodeFacts(v *store.View) []doctor.Node {
	held := service.BlockedByAvailability(v)
	named := map[string]int{}
	for n := range v.Nodes.All() {
		named[n.Description.Hostname]++
	}
	out := make([]doctor.Node, 0, v.Nodes.Len())
	for n := range v.Nodes.All() {
		name := n.Description.Hostname
		if name == "" || named[name] > 1 {
			name = n.ID // commands refuse a name that several nodes have
		}
		d := doctor.Node{
			Name: name, Manager: n.Role == swarm.NodeRoleManager,
			Ready: n.Status.State == swarm.NodeStateReady, Down: n.Status.State == swarm.NodeStateDown, DownSince: n.DownSince,
			Left: n.Status.Message == control.NodeLeft, NoEngine: n.NoEngine, Message: n.Status.Message, Conflict: n.Conflict(), HoldsUp: held[n.ID],
		}
		if due := clusterapi.RemovalTime(n); d.Down && !due.IsZero() {
			d.Removal, d.Kept = due, clusterapi.WhyKept(v, n)
		}
		switch n.Spec.Availability {
		case swarm.NodeAvailabilityPause:
			d.Closed = "paused"
		case swarm.NodeAvailabilityDrain:
			d.Closed = "drained"
			for t := range v.Tasks.By(store.ByNode, n.ID) {
				if !api.Terminal(t.Status.State) {
					d.Staying++
				}
			}
		}
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b doctor.Node) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// remembered replaces the managers' state before the first one arrives: with this
// manager's own state or, on a worker, with the last known addresses of the managers.
func (n *Node) remembered() *api.NodeState {
	s := &api.NodeState{Peers: map[string]api.Peer{}, DataPathPort: n.DataPathPort}
	for _, p := range n.Managers.List() {
		s.Peers[p.NodeID] = api.Peer{NodeID: p.NodeID, Addr: p.Addr, Manager: true}
	}
	if n.Store != nil {
		for o := range n.Store.View().Nodes.All() {
			s.Peers[o.ID] = peerOf(o)
		}
	}
	delete(s.Peers, n.NodeID)
	return s
}

func (n *Node) certificateFacts() doctor.Certificate {
	c := doctor.Certificate{To: n.Credentials.Expiry(), Renew: n.RenewalDue(), RootsUntil: n.Credentials.Issuer().NotAfter}
	if chain, err := ca.ParseCertificates(n.Credentials.Bundle().CertPEM); err == nil && len(chain) > 0 {
		c.From = chain[0].NotBefore
	}
	return c
}

// examineAll checks the connections to all peers at once.
func (n *Node) examineAll(ctx context.Context, s *api.NodeState) []doctor.Peer {
	if len(s.Peers) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.limit(peersTime))
	defer cancel()
	probes, err := netkit.OpenProbes(ctx)
	if err != nil {
		probes = nil // the kernel check reports why
	} else {
		defer probes.Close()
	}
	peers := make([]api.Peer, 0, len(s.Peers))
	for _, p := range s.Peers {
		peers = append(peers, p)
	}
	slices.SortFunc(peers, func(a, b api.Peer) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.NodeID, b.NodeID))
	})
	wire := n.encryptedAnywhere(s)
	out := make([]doctor.Peer, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() { out[i] = n.examine(ctx, probes, p, s.DataPathPort, wire && p.WireGuard.Key != "") })
	}
	all.Wait()
	return out
}

// drift compares the desired state with the kernel and the engine.
func (n *Node) drift(ctx context.Context, s *api.NodeState) doctor.Drift {
	d := doctor.Drift{Known: true, Kept: n.Kept()}
	network, err := n.Network.Differences()
	if err != nil {
		network = append(network, "cannot be read: "+err.Error())
	}
	if why := n.Names.Problem(); why != "" {
		network = append(network, "containers cannot ask for names: "+why)
	}
	d.Network = network
	mesh, err := n.Mesh.Differs()
	if err != nil {
		mesh = "cannot be read: " + err.Error()
	}
	if mesh != "" {
		d.Mesh = []string{mesh}
	}
	if d.Routes, err = n.Routes.Differs(); err != nil {
		d.Routes = "cannot be read: " + err.Error()
	}
	d.OwnRouter = n.Routes.LeftTo()
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	have, err := n.Containers(ctx, s.ClusterID)
	if err != nil {
		d.Error = err.Error()
		return d
	}
	d.Missing, d.Superseded = compareTasks(s, have)
	return d
}

// compareTasks returns the tasks without a running container that are RUNNING for the
// managers, and the running containers without a task.
func compareTasks(s *api.NodeState, have []task.Container) (missing, superseded []string) {
	runs := map[string]bool{}
	for _, c := range have {
		if c.Phase != task.Running {
			continue
		}
		runs[c.TaskID] = true
		// A task that was told to stop may take any time; one that has ended for the
		// managers must not run.
		if a, ok := s.Tasks[c.TaskID]; !ok || api.Terminal(a.Task.Status.State) {
			superseded = append(superseded, c.ID[:min(12, len(c.ID))])
		}
	}
	for id, a := range s.Tasks {
		if a.Task.DesiredState == swarm.TaskStateRunning && a.Task.Status.State == swarm.TaskStateRunning && !runs[id] {
			missing = append(missing, id)
		}
	}
	slices.Sort(missing)
	slices.Sort(superseded)
	return missing, superseded
}

// heldPorts returns the mesh's ports that a program or container of this host uses,
// too.
func (n *Node) heldPorts(ctx context.Context, s *api.NodeState) []doctor.HeldPort {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	var out []doctor.HeldPort
	for _, e := range s.Endpoints {
		for _, p := range e.Ports {
			if owner, err := n.HeldBy(ctx, p); err == nil && owner != "" {
				out = append(out, doctor.HeldPort{Port: fmt.Sprintf("%d/%s", p.Published, p.Protocol), Owner: owner})
			}
		}
	}
	slices.SortFunc(out, func(a, b doctor.HeldPort) int { return cmp.Compare(a.Port, b.Port) })
	return out
}
