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

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/inuse"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/nodes/alert"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
	"github.com/shoal-cluster/shoal/task"
)

// Node gives the diagnostic checks access to a node's components.
type Node struct {
	NodeID       string
	DataPathPort uint32
	State        func() *api.NodeState // last state from the managers; nil before the first
	Kept         func() bool           // reports whether State returns the state that the node saved on disk
	Unserved     func() []string       // says what the node cannot serve from that state
	Managers     *rpc.Managers
	Hosts        *gossip.Gossip
	Cluster      *cluster.Node
	Credentials  *ca.Credentials
	RenewalDue   func() time.Time

	Network interface {
		Differences() ([]string, error)
		Problem() string
		WireGuard() api.WireGuard
	}
	Mesh      interface{ Differs() (string, error) }
	Routes    Routes
	Names     interface{ Problem() string }
	WireGuard *wireguard.Device // nil if encrypted networks are not possible
	// Underlay is the WireGuard network between nodes. It is nil if this node cannot be part of such a network.
	Underlay *nodenet.Network
	// returns the paths to other nodes through the WireGuard network
	Paths      func(ctx context.Context, measure bool) (api.UnderlayStatus, error)
	InUse      *inuse.Watcher
	Floating   interface{ HeldAddrs() []api.HeldAddr }
	Containers func(ctx context.Context, clusterID string) ([]task.Container, error)
	PortOwners func(context.Context, []api.Port) ([]api.PortOwner, error)
	// FileSystem measures the file system that holds Docker Engine's data. ImagesStuck returns the reason why
	// no image can be removed even though that file system is too full.
	FileSystem  func(context.Context) (api.FileSystem, error)
	ImagesStuck func() string
	// HungMounts reads the volumes and host paths of this node, and returns those that do not respond.
	HungMounts func(context.Context) []string
	// TryCreate tries to create a container. It is nil on a simulated host, which runs no self-test.
	TryCreate func(ctx context.Context, clusterID string) api.Attempt
	// DiskUses returns what occupies the engine's data directory; see doctor.DiskUses.
	DiskUses func(ctx context.Context, dir string) (uses map[string]uint64, complete bool)

	// Store holds the replicated cluster state. It is set only on managers.
	Store *store.Store
	// Session reports whether this manager is the leader and has an open session with the given node.
	Session func(nodeID string) bool
	// Refused returns the reason why this node rejected the leader that it found, or "" if it accepted the leader.
	Refused func() string
	// Replaced reports whether this node is a manager that other managers have replaced.
	Replaced func() bool
	// ImageProblems returns the images that are stored on too few nodes. It is nil on a worker.
	ImageProblems func() []api.ImageProblem

	testing sync.Mutex // held while test packets are sent
}

// Routes is the built-in reverse proxy, as seen by the diagnostic checks.
type Routes interface {
	Differs() (string, error)
	// LeftTo returns the service that serves HTTP requests instead of the built-in reverse proxy, or "" if
	// there is none.
	LeftTo() string
	Holds(protocol string, port uint16) bool
	Status(ctx context.Context) (api.ProxyStatus, error)
}

// missingHostAddr returns addr if none of the host's interfaces has that IP address. It returns "" if an interface
// has the address, or if the interfaces cannot be listed.
func missingHostAddr(addr string) string {
	own, err := net.InterfaceAddrs()
	if err != nil || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), addr+"/") }) {
		return ""
	}
	return addr
}

// facts collects the diagnostic data about this node's membership in the cluster, which "shoal doctor" evaluates.
func (n *Node) facts(ctx context.Context) doctor.Member {
	f := doctor.Member{Certificate: n.certificateFacts(), Addresses: n.InUse.Conflicts(), Refused: n.Refused(), Replaced: n.Replaced()}
	state := n.State()
	var parts sync.WaitGroup
	parts.Go(func() { f.HungMounts = n.HungMounts(ctx) })
	parts.Go(func() { f.EngineDisk = n.engineDisk(ctx, state) })
	if state != nil {
		f.Names, f.Floating, f.Conflict = nameClashes(state), n.floatingIPStatus(state), state.Node.Conflict()
		f.Lacks = missingHostAddr(state.Node.DataPath)
		f.Hiding = hidingSubnets(state, hostDNSServers())
		parts.Go(func() { f.NoIPv6 = noIPv6(state) })
		parts.Go(func() { f.Drift = n.drift(ctx, state) })
		parts.Go(func() { f.Ports = n.heldPorts(ctx, state) })
		parts.Go(func() { f.Encryption = n.encryptionFacts(state) })
		f.NetworkProblem = n.Network.Problem()
	}
	peerState := state
	if peerState == nil {
		peerState = n.fallbackState()
	}
	parts.Go(func() { f.Underlay = n.underlayFacts(ctx, peerState) })
	parts.Go(func() { f.Peers = n.probeAllPeers(ctx, peerState) })
	parts.Wait()
	for _, p := range f.Peers {
		f.Session = f.Session || p.Session
	}
	if n.ImageProblems != nil {
		f.Images = n.ImageProblems()
	}
	if n.Store != nil {
		f.Nodes, f.Floating = nodeFacts(n.Store.View()), clusterapi.AddressesIn(n.Store.View())
		if d, waiting := audit.Waiting(n.Store.View()); d != nil {
			f.Audit = &doctor.AuditDelivery{To: d.To, Problem: d.Problem, Since: d.Since, Waiting: waiting}
		}
		if cl := n.Store.View().Cluster(); cl != nil {
			f.Backup = doctor.Backup{Last: cl.BackupAt, Every: clusterapi.BackupEvery(cl)}
		}
		for t := range n.Store.View().FullBackupTargets.All() {
			f.Backup.Targets = append(f.Backup.Targets, t.Status())
		}
		f.Volumes, f.Receivers = volumeapi.In(n.Store.View()), alert.In(n.Store.View())
		f.Unprotected = volumeapi.Unprotected(n.Store.View())
		f.Workload = workload(n.Store.View())
		f.Differences = differences(n.Store.View())
		f.FailingRoutes = failingRoutes(n.Store.View())
		f.CertificateOrders = routeapi.OrderProblems(n.Store)
		f.JobLeftovers = jobLeftovers(n.Store.View())
		f.NetworkProblems = networkProblems(n.Store.View(), n.NodeID)
		st := n.Cluster.Raft.Stats()
		f.Raft = &doctor.Raft{State: st.State, Leader: st.LeaderID, Applied: st.AppliedIndex, Last: st.LastIndex}
		for _, s := range st.Servers {
			if s.Voter {
				f.Raft.Voters++
			} else {
				f.Raft.Learners = append(f.Raft.Learners, s.NodeID)
			}
		}
		f.Raft.IsLearner = slices.Contains(f.Raft.Learners, n.NodeID)
	}
	return f
}

// experiment adds the facts for which the node has to create a container or namespaces, or to run programs.
func (n *Node) experiment(ctx context.Context, f *doctor.Member) {
	var parts sync.WaitGroup
	if state := n.State(); state != nil {
		parts.Go(func() { f.Firewall = firewallFacts(ctx, state, f.Ports) })
		parts.Go(func() { f.Traffic = n.trafficFacts(ctx, state) })
	}
	parts.Go(func() { f.SelfTest = n.SelfTest(ctx) })
	parts.Wait()
}

// noIPv6 returns the reason why containers on this node get no IPv6 addresses. It returns "" if they do, or
// if no network uses IPv6.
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

// floatingIPStatus returns the status of the floating IPs that are assigned to this node.
func (n *Node) floatingIPStatus(s *api.NodeState) (all []api.AddressStatus) {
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

// engineDisk measures the disk that holds Docker Engine's data.
func (n *Node) engineDisk(ctx context.Context, s *api.NodeState) *doctor.EngineDisk {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	fs, err := n.FileSystem(ctx)
	if err != nil {
		return nil // Docker Engine does not respond, which a separate check reports.
	}
	d := &doctor.EngineDisk{FileSystem: fs, Stuck: n.ImagesStuck()}
	if s != nil {
		d.ImageGC = s.ImageGC
	}
	return d
}

// nodeFacts returns the facts about all nodes from the managers' store.
func nodeFacts(v *store.View) []doctor.Node {
	held := orchestrator.BlockedByAvailability(v)
	named := map[string]int{}
	for n := range v.Nodes.All() {
		named[n.Description.Hostname]++
	}
	out := make([]doctor.Node, 0, v.Nodes.Len())
	for n := range v.Nodes.All() {
		name := n.Description.Hostname
		if name == "" || named[name] > 1 {
			name = n.ID // Use the ID, because commands reject a hostname that several nodes share.
		}
		// Other checks report the managers that cannot be reached.
		state := health.OfStoredNode(n, nil).State
		down := state == health.NodeDown || state == health.NodeLeft
		d := doctor.Node{
			Name: name, Manager: n.Role == swarm.NodeRoleManager,
			Ready: !down && state != health.NodeUnknown, Down: down, DownSince: n.DownSince,
			Left: state == health.NodeLeft, NoEngine: n.NoEngine, Message: n.Status.Message, Conflict: n.Conflict(), HoldsUp: held[n.ID],
		}
		d.Flapping, d.Duplicate = n.Outages.Flapping, n.DuplicateReason()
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

// fallbackState returns a substitute for the desired state until the first state arrives from the managers. A
// manager builds it from its own store, and a worker from the last known addresses of the managers.
func (n *Node) fallbackState() *api.NodeState {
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

// probeAllPeers checks the connections to all peers at once.
func (n *Node) probeAllPeers(ctx context.Context, s *api.NodeState) []doctor.Peer {
	if len(s.Peers) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.limit(peersTime))
	defer cancel()
	probes, err := netkit.OpenProbes(ctx)
	if err != nil {
		probes = nil // The kernel check reports why probes cannot be opened.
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
		all.Go(func() { out[i] = n.probePeer(ctx, probes, p, s.DataPathPort, wire && p.WireGuard.Key != "") })
	}
	all.Wait()
	return out
}

// drift compares the node's desired state with the actual state of the kernel and Docker Engine.
func (n *Node) drift(ctx context.Context, s *api.NodeState) doctor.Drift {
	d := doctor.Drift{Known: true, Kept: n.Kept()}
	if d.Kept {
		d.Unserved = n.Unserved()
	}
	network, err := n.Network.Differences()
	if err != nil {
		network = append(network, "cannot be read: "+err.Error())
	}
	if why := n.Names.Problem(); why != "" {
		network = append(network, "containers cannot resolve DNS names: "+why)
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

// compareTasks returns the tasks that the managers consider RUNNING but that have no running container, and
// the running containers that have no active task.
func compareTasks(s *api.NodeState, have []task.Container) (missing, superseded []string) {
	runs := map[string]bool{}
	for _, c := range have {
		if c.Phase != task.Running {
			continue
		}
		runs[c.TaskID] = true
		// A task that was told to stop may take any amount of time to exit. But a task that the managers
		// consider finished must not have a running container.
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

// heldPorts returns the routing mesh's published ports that another program or container on this host also uses.
func (n *Node) heldPorts(ctx context.Context, s *api.NodeState) []doctor.HeldPort {
	ctx, cancel := context.WithTimeout(ctx, askEngineTime)
	defer cancel()
	var ports []api.Port
	for _, e := range s.Endpoints {
		ports = append(ports, e.Ports...)
	}
	if len(ports) == 0 {
		return nil
	}
	owners, _ := n.PortOwners(ctx, ports) // A check that fails has no findings.
	var out []doctor.HeldPort
	for _, o := range owners {
		out = append(out, doctor.HeldPort{Port: fmt.Sprintf("%d/%s", o.Port, o.Protocol), Owner: o.Owner})
	}
	slices.SortFunc(out, func(a, b doctor.HeldPort) int { return cmp.Compare(a.Port, b.Port) })
	return out
}

// jobLeftovers returns the git-deployed stacks and the webhooks that CI jobs have set up. A stack that is
// pinned to a commit is left out, because it never deploys another commit.
func jobLeftovers(v *store.View) (all []doctor.JobLeftover) {
	for g := range v.GitStacks.All() {
		if control.OutlivesJobLogin(v, g.Requester, g.Stack) && !g.Pinned() {
			all = append(all, doctor.JobLeftover{Stack: g.Stack, Login: g.Requester.Name})
		}
	}
	for h := range v.Hooks.All() {
		if control.OutlivesJobLogin(v, h.Requester, h.Stack) {
			all = append(all, doctor.JobLeftover{Hook: h.Name, Login: h.Requester.Name})
		}
	}
	slices.SortFunc(all, func(a, b doctor.JobLeftover) int {
		return cmp.Or(cmp.Compare(a.Hook, b.Hook), cmp.Compare(a.Stack, b.Stack))
	})
	return all
}
