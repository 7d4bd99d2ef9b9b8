package daemon

import (
	"net/netip"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// peers contains this node's knowledge of the other nodes, and its connections to them.
type peers struct {
	managers *rpc.Managers
	hosts    *gossip.Gossip
	store    *store.Store // state of the cluster; nil on a worker
	node     *cluster.Node
	client   *rpc.Client
	self     swarm.Peer
	dataDir  string
}

func newPeers(
	dataDir string, platform Platform, plan membership.Plan, state, lastState func() *api.NodeState,
	figures *metrics.Metrics, log *zap.Logger,
) *peers {
	id := plan.Record.Get()
	p := &peers{managers: rpc.NewManagers(id.Managers).WithFormer(id.FormerManagers).For(id.Addrs())}
	p.self = swarm.Peer{NodeID: id.NodeID, Addr: id.AdvertiseAddr}
	p.dataDir = dataDir
	if plan.Role() == swarm.NodeRoleManager {
		p.store = store.New()
	}
	var reach cluster.Reach
	// Do not translate node addresses between IPv4 and IPv6 if the nodes are connected by a WireGuard
	// network. The translation (rpc.Reach) would replace a node's external IPv6 address with its address
	// inside that network.
	if !id.Underlay.On() {
		reach = rpc.Reach(p.store, state, p.managers)
	}
	advertise, _ := netip.ParseAddrPort(id.AdvertiseAddr) // The address was validated when the identity was loaded.
	hosts := gossip.Config{
		NodeID:    id.NodeID,
		ClusterID: id.ClusterID,
		KeyFile:   gossip.KeyFile{DataDir: dataDir, Key: plan.KeyStore.DataKey()},
		Advertise: func() netip.AddrPort { return advertise },
		Peers:     func() []gossip.Peer { return gossip.PeersOf(state(), p.managers.List()) },
		Admit:     func(nodeID string) bool { return state().Knows(nodeID) },
		Reach:     reach,
		Underlay:  id.Underlay.On(),
		Network:   plan.Network,
		Logger:    log,
	}
	if id.Underlay.On() {
		hosts.Ring, hosts.HasTraffic = true, new(netkit.TunnelTraffic).IsRecent
	}
	p.hosts = gossip.New(hosts)
	conf := cluster.NodeConfig{
		DataDir:     dataDir,
		Credentials: plan.Credentials,
		ListenAddr:  id.ListenAddr,
		InsideAddr:  id.InsideListenAddr(),
		Start:       plan.Start,
		After:       id.Epoch,
		Reach:       reach,
		Links:       p.hosts.Link,
		Resolve:     rpc.Resolver(p.hosts, p.store, p.managers),
		Network:     plan.Network,
		Logger:      log,
	}
	if p.store != nil {
		conf.Key = plan.KeyStore.DataKey()
		conf.Machine = p.store
		conf.Nodes = p.store
		conf.LastState = lastState
	}
	p.node = cluster.NewNode(conf)
	if p.store != nil {
		proposer := store.Proposer(timedProposer{p.node.Raft, figures.Commit})
		if platform.Observer != nil {
			proposer = platform.Observer.WrapProposer(p.store, proposer)
			platform.Observer.ObserveRaft(p.node.Raft)
		}
		p.store.Connect(proposer)
	}
	p.client = rpc.NewClient(rpc.ClientConfig{
		Self:     swarm.Peer{NodeID: id.NodeID, Addr: id.AdvertiseAddr},
		Cluster:  p.node,
		Managers: p.managers,
		Hosts:    p.hosts,
		Resolve:  conf.Resolve,
		Reach:    p.hosts,
		Links:    p.hosts.Link,
	})
	return p
}
