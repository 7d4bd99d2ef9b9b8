package daemon

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/acme"
	"shoal/cluster/ca"
	"shoal/cluster/gossip"
	"shoal/cluster/membership"
	"shoal/cluster/nodenet"
	"shoal/cluster/rpc"
	"shoal/cluster/session"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/internal/control"
	"shoal/internal/doctor/collect"
	"shoal/internal/events"
	"shoal/internal/git"
	"shoal/internal/metrics"
	"shoal/internal/notify"
	"shoal/internal/policy/facts"
	"shoal/lb/routeapi"
	"shoal/network/dns"
	"shoal/network/floating"
	"shoal/network/floating/planner"
	"shoal/network/inuse"
	"shoal/network/overlay"
	"shoal/network/plugin"
	"shoal/network/underlay"
	"shoal/network/wireguard"
	"shoal/service"
	"shoal/service/gitapi"
	"shoal/service/volumes"
	"shoal/task"
	"shoal/task/builder"
	"shoal/task/docker"
	"shoal/task/imagegc"
	"shoal/task/images"
	"shoal/task/lease"
	"shoal/task/remote"
	"shoal/task/usage"
	"shoal/task/volume"
)

// This file constructs all parts of a node in a cluster. Each part gets what it needs
// of the earlier ones, and nothing else. Nothing is opened yet.

// host contains the parts that outlive a membership.
type host struct {
	cfg      Config
	features []api.Feature // what this daemon can do
	engine   *docker.Executor
	mesh     *mesh
	events   *events.Hub
	api      http.Handler // also answers requests that other managers forward
	// journal has what happens on this node for the audit log.
	journal *audit.Collector
	// certificates has the questions of the HTTP router.
	certificates *certificates
	browsers     *browsers
	// metrics outlives memberships, as its counters do.
	metrics *metrics.Metrics
	// images remembers which images were pulled for tasks, also of earlier memberships.
	images *imagegc.Record
	disk   *engineDisk
	// history has what services used here, also before this node was promoted or demoted.
	history *usage.History
	log     *zap.Logger
}

func (h *host) newMember(plan membership.Plan) *member {
	id, log := plan.Record.Get(), h.log
	state := new(atomic.Pointer[api.NodeState]) // last state from the managers
	outbox := session.NewOutbox()
	heard := make(chan struct{})

	// A locked manager cannot read its own state, and does not communicate with other
	// nodes. Its tasks and networks need only the kernel and the engine, and continue:
	// failed containers are restarted, and the engine finds the network driver.
	if plan.Locked != nil {
		l := h.newLocal(id, state.Load, nil, nil, outbox)
		return &member{parts: membership.Parts{Plan: plan, Heard: heard}, local: l, work: l.work()}
	}

	followedEpoch := plan.FollowedEpoch(log)
	c := newPeers(h.cfg.DataDir, plan, state.Load, h.metrics, log)
	var m *manager // nil on a worker
	if c.store != nil {
		m = newManager(plan, c, rpc.Identify, h.events, h.metrics, log)
		m.commits.Dir, m.commits.Deploy = filepath.Join(h.cfg.DataDir, "commits"), h.deployCommit
	}
	l := h.newLocal(id, state.Load, c.client.AskLeader, newImageFetcher(h.engine, c, log), outbox)
	outside := nodenet.NewOutside(l.nodenet, nodenet.OutsideConfig{Port: c.node.Port, Credentials: plan.Credentials, Follow: followedEpoch.Follow, Moved: c.managers.Moved})
	followedEpoch.Elsewhere = outside.Hint
	renewer := ca.NewRenewer(ca.RenewerConfig{
		Dir: cluster.TLSDir(h.cfg.DataDir), Credentials: plan.Credentials, Key: plan.KeyStore.DataKey(), Own: m.ownCluster(), Log: log,
		Renew: func(ctx context.Context, request []byte) (ca.Bundle, error) {
			return membership.Renew(ctx, c.client, request)
		},
		Prove: func(ctx context.Context, request []byte) (ca.Bundle, error) {
			return c.renewExpired(ctx, outside, request)
		},
	})

	muter := gossip.NewMuter(c.hosts, l.mute)
	data := newVolumeAgent(h.engine, c, state.Load, log)
	builds := builder.New(builder.Config{Engine: h.engine, Dir: filepath.Join(h.cfg.DataDir, "builds"), Disk: usage.FileSystemOf, Log: log})
	engine := &remote.Node{
		Engine: h.engine, PortOwner: portOwnerOutsideMesh(h.mesh.ServesIPv6, h.mesh.user, h.mesh.http), Listeners: listenersOutside(h.mesh.ServesIPv6, h.mesh.user), Usage: l.usage, FileSystem: h.disk.measure,
		Canary: canaryFigures(h.mesh.http), AccessLog: accessLog(routerDir(h.cfg.DataDir), hostname()), Volumes: data, Builder: builds, Paths: l.underlay.Status, Probe: newLinkProbe(h.cfg, log), Log: log,
	}
	in := &intake{plan: plan, state: state, peers: c, renewer: renewer, local: l, muter: muter, heard: heard, took: h.metrics.Apply, log: log}
	keeper := h.newStayKeeper(plan, l, c.client.AskLeader)
	in.keeper = keeper
	client := session.NewClient(session.ClientConfig{
		Leader: c.client.LeaderTransport, Moved: c.managers.Moved, Apply: in.apply, Outbox: outbox, Online: func(yes bool) { l.online(yes); outside.Online(yes); c.hosts.Online(yes) }, Follow: followedEpoch.Follow, Lost: c.client.LeaderLost, Link: c.client.LeaderLink, Log: log,
		Methods: engine.Methods(), StreamMethods: engine.StreamMethods(),
	})
	describe := &describer{id, h.features, h.engine, plan.Credentials, renewer.Changed(), l.net, h.mesh.networkless, l.inUse, l.floating, l.nodenet, outbox, log}

	facts := &collect.Node{
		NodeID: id.NodeID, DataPathPort: id.DataPathPort, State: state.Load, Kept: keeper.Resumed, Managers: c.managers, Hosts: c.hosts, Cluster: c.node,
		Credentials: plan.Credentials, RenewalDue: renewer.Due, Network: l.net, Mesh: h.mesh, Routes: h.mesh.http, Names: l.nameServer, WireGuard: l.wireguard, Underlay: l.nodenet, Paths: l.underlay.Status, InUse: l.inUse, Floating: l.floating,
		Containers: h.engine.List, HeldBy: engine.HeldBy, FileSystem: h.disk.measure, ImagesStuck: l.images.Stuck, Store: c.store, Session: m.hasSession, Refused: client.Refused, Replaced: m.isReplaced,
	}
	prober := collect.NewProber(facts)
	own := newImageSource(h.engine, h.cfg.DataDir, c, log)
	in.images = own
	rules, endpoints := rpc.WorkerRules(state.Load), workerEndpoints(prober.Answer, followedEpoch.AnswerEpoch(c.managers), own, data)
	if m != nil {
		rules, endpoints = m.rules, m.endpoints(prober.Answer, followedEpoch.AnswerEpoch(c.managers), own, data, h.api, h.browsers.own)
	}

	parts := membership.Parts{Plan: plan, Heard: heard, Client: c.client, Outside: outside}
	work := append(l.work(), c.node.Run, outside.Run, muter.Run, client.Run, renewer.Run, l.net.RotateKeys, l.inUse.Run, l.images.Run, builds.Run, data.RunTrash, l.attachments.RetryStarts,
		func(ctx context.Context) error {
			outbox.Clients(earlierClients()) // before the first Hello
			return describe.run(ctx)
		},
		func(ctx context.Context) error { return l.usage.Run(ctx, outbox.Usage) },
		func(ctx context.Context) error { return engine.WatchPorts(ctx, outbox.HeldPorts) },
		func(ctx context.Context) error { return h.mesh.forwardAsked(ctx, outbox.Wake) },
		func(ctx context.Context) error { return h.mesh.reportClients(ctx, state.Load, outbox.Clients) },
		func(ctx context.Context) error {
			return h.certificates.run(ctx, orKeptCertificate(c.client.AskLeader, keeper, l.session.up.Load))
		},
		func(ctx context.Context) error { return keeper.Run(ctx, in.resume) },
		func(ctx context.Context) error { return h.browsers.join(ctx, c.client) },
		func(ctx context.Context) error { return h.journal.Run(ctx, passJournal(c.client.AskLeader)) },
		func(ctx context.Context) error { return c.hosts.Run(ctx, c.node.Port) },
		func(ctx context.Context) error { return l.attachments.Run(ctx, l.plugin.InUse) },
		func(ctx context.Context) error { return rpc.Serve(ctx, c.node.Port, rules, endpoints, log) })
	if m != nil {
		parts.Manager, work = m.Manager, append(work, m.run, m.followUnderlay(l.nodenet, c, id))
	}
	return &member{parts: parts, local: l, peers: c, manager: m, facts: facts, removed: client.Removed, renewer: renewer, keeper: keeper, work: work}
}

// peers contains what a node knows of other nodes, and its connections to them.
type peers struct {
	managers *rpc.Managers
	hosts    *gossip.Gossip
	store    *store.Store // state of the cluster; nil on a worker
	node     *cluster.Node
	client   *rpc.Client
}

func newPeers(dataDir string, plan membership.Plan, state func() *api.NodeState, figures *metrics.Metrics, log *zap.Logger) *peers {
	id := plan.Record.Get()
	p := &peers{managers: rpc.NewManagers(id.Managers).For(id.Addrs())}
	if plan.Role() == swarm.NodeRoleManager {
		p.store = store.New()
	}
	var reach cluster.Reach
	if !id.Underlay.On() { // there, it would replace a node's outer IPv6 address by the one inside
		reach = rpc.Reach(p.store, state, p.managers)
	}
	advertise, _ := netip.ParseAddrPort(id.AdvertiseAddr) // validated when it was loaded
	p.hosts = gossip.New(gossip.Config{
		NodeID: id.NodeID, ClusterID: id.ClusterID, KeyFile: gossip.KeyFile{DataDir: dataDir, Key: plan.KeyStore.DataKey()},
		Advertise: func() netip.AddrPort { return advertise },
		Peers:     func() []gossip.Peer { return gossip.PeersOf(state(), p.managers.List()) },
		Admit:     func(nodeID string) bool { return state().Knows(nodeID) }, Reach: reach, Logger: log,
		Underlay: id.Underlay.On(),
	})
	conf := cluster.NodeConfig{DataDir: dataDir, Credentials: plan.Credentials, ListenAddr: id.ListenAddr, Start: plan.Start, After: id.Epoch, Reach: reach, Links: p.hosts.Link, Logger: log}
	if p.store != nil {
		conf.Key, conf.Machine, conf.Nodes = plan.KeyStore.DataKey(), p.store, p.store
	}
	conf.Resolve = rpc.Resolver(p.hosts, p.store, p.managers)
	p.node = cluster.NewNode(conf)
	if p.store != nil {
		p.store.Connect(timedProposer{p.node.Raft, figures.Commit})
	}
	p.client = rpc.NewClient(rpc.ClientConfig{
		Self: swarm.Peer{NodeID: id.NodeID, Addr: id.AdvertiseAddr}, Cluster: p.node, Managers: p.managers, Hosts: p.hosts, Resolve: conf.Resolve, Reach: p.hosts, Links: p.hosts.Link,
	})
	return p
}

// manager contains the additional parts of a manager.
type manager struct {
	*membership.Manager
	store    *store.Store
	raft     *cluster.Raft
	sessions *session.Server       // serves nodes while leading
	service  *service.Orchestrator // plans services while leading
	scaler   *service.Autoscaler   // sets numbers of replicas while leading
	control  *control.Control
	nodes    *remote.Nodes
	volumes  *volumes.Controller // moves, copies and backs up volumes while leading
	hosts    *routeapi.Hosts     // names that need certificates, while leading
	certs    *acme.Manager
	keeper   *audit.Keeper // of the audit log, while leading
	sender   *audit.Sender // sends it on, while leading
	commits  gitapi.Leader
	forward  *rpc.Forwarder
	// addresses assigns the floating addresses while leading.
	addresses func(context.Context) error
	rules     rpc.Rules
	registrar nodenet.Registrar
	events    *events.Hub
}

func newManager(plan membership.Plan, p *peers, identify func(*http.Request) (string, error), hub *events.Hub, figures *metrics.Metrics, log *zap.Logger) *manager {
	m := &manager{store: p.store, raft: p.node.Raft, events: hub}
	followedEpoch := plan.FollowedEpoch(log)
	asked := notify.NewSet()
	m.store.Observe(hub.Observe)
	m.sessions = session.NewServer(session.ServerConfig{Store: p.store, Identify: identify, Leader: p.client.Leader, Hosts: p.hosts, Asked: asked, Claim: func() (uint64, []byte) { return m.Claim() }, Replaced: func(by []byte) { followedEpoch.Receive(by) }, Renew: m.renewLeases, Log: log})
	m.service = service.New(service.Config{
		Store: p.store, Planned: func(took time.Duration) { figures.Plan.Observe(took.Seconds()) }, Log: log,
		Recovered:  plan.Record.Get().Forced || plan.Record.Get().Restored,
		MayReturn:  func(v *store.View, s *api.Service) error { return m.control.MayReturn(v, s) },
		OnRollback: func(tx *store.Tx, was, is *api.Service) error { return m.control.RecordRollback(tx, was, is) },
	})
	m.scaler = service.NewAutoscaler(service.AutoscalerConfig{Store: p.store, Usage: m.sessions.Usage, Asked: asked, Log: log})
	members := &membership.Managers{Self: plan.Record.Get().NodeID, Store: p.store, Raft: p.node.Raft, Hosts: p.hosts, Known: p.managers}
	registries := facts.New()
	m.nodes = &remote.Nodes{Sessions: m.sessions, Store: p.store, Log: log, Manifests: registries}
	m.volumes = volumes.New(p.store, m.nodes, log)
	m.hosts = routeapi.NewHosts(p.store)
	m.certs = acme.New(acme.Config{
		Store: p.store, Wanted: m.hosts.Wanted, Changed: m.hosts.Changed, Settings: m.hosts.Settings, Log: log.Named("certificates"),
	})
	m.keeper, m.sender = audit.NewKeeper(p.store, log), audit.NewSender(p.store, log)
	m.control = control.New(control.Config{
		Store: p.store, Ports: m.nodes, Images: m.nodes, Usage: m.nodes, Disks: m.nodes, Paths: m.nodes, Links: m.nodes, Members: members, Autoscaling: m.scaler.Autoscaling, Certificates: m.certs, Canaries: m.nodes, Resolver: net.DefaultResolver, Facts: registries,
		Volumes: m.nodes, Builders: m.nodes, Repositories: repositories{}, Transferred: m.volumes.Progress, Log: log,
	})
	m.commits = gitapi.Leader{Control: m.control, Every: gitapi.Every, SetStatus: git.SetStatus}
	m.Manager = membership.NewManager(membership.ManagerConfig{
		Managers: members, Record: plan.Record, FollowedEpoch: followedEpoch, KeyStore: plan.KeyStore, Control: m.control, Client: p.client, Connected: m.sessions.Connected, Log: log,
		OnRecovery: volumes.AfterRecovery,
	})
	m.addresses = func(ctx context.Context) error {
		return planner.Run(ctx, p.store, plan.Record.Get().NodeID, log.Named("address"))
	}
	m.forward = rpc.NewForwarder(p.client)
	m.rules = rpc.ManagerRules(p.node, p.store, p.client, m.Leading)
	return m
}

// local contains the parts that work without other nodes: tasks and networks.
type local struct {
	attachments *plugin.Attachments
	plugin      *plugin.Plugin
	wireguard   *wireguard.Device // nil without networks
	underlay    *underlay.Device
	nodenet     *nodenet.Network
	net         network
	nameServer  nameServer
	mesh        *mesh
	engine      *docker.Executor
	inUse       *inuse.Watcher
	floating    *floating.Holder
	worker      *task.Worker
	leases      lease.Host
	usage       *usage.Sampler
	images      *imagegc.Collector    // runs only with managers
	state       func() *api.NodeState // the last one from the managers; nil before the first
	session     sessionState
	log         *zap.Logger
}

func (h *host) newLocal(id membership.Identity, state func() *api.NodeState, ask func(ctx context.Context, path string, in, out any) error, fetcher *images.Fetcher, outbox *session.Outbox) *local {
	l := &local{mesh: h.mesh, engine: h.engine, net: noNetwork{}, nameServer: noNameServer{}, leases: leaseHost(h.cfg.DataDir), state: state, log: h.log}
	l.usage, l.session.starts = h.newUsage(state), h.metrics.Sessions
	l.images = h.newImageGC(state, ask)
	dir := filepath.Join(h.cfg.DataDir, "network")
	l.attachments = plugin.NewAttachments(plugin.AttachmentsConfig{State: state, Ask: ask, Names: h.engine.NamesAt, FailedStarts: h.engine.FailedStarts, Start: h.engine.Start, Log: h.log})
	var keys *wireguard.NodeKeys
	if h.mesh.networkless == "" {
		l.wireguard = newWireGuard()
		keys = wireguard.NewNodeKeys(l.wireguard, h.log)
		l.net = overlay.New(h.log.Named("overlay"), overlay.WithBridges(h.engine.Bridges), overlay.WithFirewalld(), overlay.WithEncryption(l.wireguard, keys))
		l.nameServer = dns.New(dir, h.log.Named("dns"))
	}
	h.addUnderlay(l, id, keys)
	l.plugin = plugin.New(plugin.Config{StateDir: dir, Addresses: l.attachments, Ports: containerPorts{h.mesh, h.engine, state}, Closed: l.net.Closed, Log: h.log.Named("plugin")})
	l.inUse = inuse.New(h.engine.Ranges, h.log)
	l.floating = floating.New(floating.Config{NodeID: id.NodeID, Hostname: hostname(), Command: h.cfg.AddressCommand, Log: h.log.Named("address")})
	executor := task.Executor(h.engine)
	if fetcher != nil {
		executor = images.Executor{Executor: h.engine, Fetcher: fetcher}
	}
	executor = volume.NewExecutor(executor, h.engine)
	l.worker = task.New(task.Config{
		Executor: startedHook{l.images.Guard(h.engine.WithMountedImages(executor)), l.plugin.Started}, Report: reportTo(l.usage.Report, outbox.Report), StateDir: workerDir(h.cfg.DataDir), Log: h.log, Booted: booted(time.Now()),
		RestoreFiles: h.engine.RestoreFiles, Leases: lease.NewKeeper(lease.Config{Machine: l.leases, Renew: outbox.Renew, Log: h.log}),
	})
	l.worker.Online(false) // until a session starts
	return l
}
