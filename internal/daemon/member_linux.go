package daemon

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/builder"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/imagegc"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/remote"
	"github.com/shoal-cluster/shoal/task/stay"
	"github.com/shoal-cluster/shoal/task/usage"
	"github.com/shoal-cluster/shoal/task/volume"
)

// This file constructs the components of a node that is in a cluster: the connections to other nodes
// (newPeers), the manager components (newManager), and the local tasks and networks (newLocal). Each
// component receives only the earlier components that it needs. The constructors do not open anything yet.

// host contains the daemon's components that keep running when the node joins or leaves a cluster.
type host struct {
	cfg         Config
	platform    Platform
	leases      Leases
	features    []api.Feature // features that this daemon supports
	engine      *docker.Engine
	mesh        *mesh
	events      *events.Hub
	api         http.Handler // also answers requests that other managers forward
	deployments executor.Host
	// journal collects the events on this node for the audit log.
	journal *audit.Collector
	// certificates queues the built-in reverse proxy's requests for TLS certificates.
	certificates *certificates
	browsers     *consoleHandler
	// metrics holds the Prometheus counters, which are not reset when the node joins or leaves a cluster.
	metrics *metrics.Metrics
	// images records which images were pulled for tasks, including tasks of clusters that this node was in before.
	images *imagegc.Record
	disk   *engineDisk
	// history records the resource usage of services on this node. It is kept when the node is promoted or demoted.
	history *usage.History
	log     *zap.Logger
}

// assembly holds the components of a cluster node while they are being constructed. Each step of newMember
// fills in the next group of fields.
type assembly struct {
	*host
	plan   membership.Plan
	id     membership.Identity
	state  *atomic.Pointer[api.NodeState] // last state from the managers
	outbox *session.Outbox
	heard  chan struct{}

	peers   *peers
	manager *manager // nil on a worker
	fetcher *images.Fetcher
	local   *local
	// storedImages has the images in this node's content store.
	storedImages *images.Store

	followedEpoch membership.FollowedEpoch
	outside       *nodenet.Outside
	renewer       *ca.Renewer

	volumes *volume.Agent
	builder *builder.Builder
	remote  *remote.Node
	source  *images.Source

	muter  *gossip.Muter
	keeper *stay.Keeper
	intake *stateApplier
	client *session.Client
}

func (h *host) newMember(plan membership.Plan) *member {
	a := &assembly{
		host:   h,
		plan:   plan,
		id:     plan.Record.Get(),
		state:  new(atomic.Pointer[api.NodeState]),
		outbox: session.NewOutbox(),
		heard:  make(chan struct{}),
	}

	// A locked manager cannot read its own state and does not communicate with other nodes. Its tasks and
	// networks keep running, because they only need the kernel and Docker Engine: failed containers are
	// restarted, and the network driver stays available to the engine.
	if plan.Locked != nil {
		l := h.newLocal(a.id, a.state.Load, nil, nil, a.outbox)
		return &member{parts: membership.Parts{Plan: plan, Heard: a.heard}, local: l, work: l.work()}
	}

	a.addCore()
	a.addIdentity()
	a.addRemote()
	a.addSession()
	return a.member()
}

// addCore constructs the connections to other nodes, the manager components if this node is a manager, and
// the components that run the node's tasks and networks.
func (a *assembly) addCore() {
	lastState := func() *api.NodeState { return a.keeper.Latest() } // addSession constructs the keeper later.
	a.peers = newPeers(a.cfg.DataDir, a.platform, a.plan, a.state.Load, lastState, a.metrics, a.log)
	if a.peers.store != nil {
		a.manager = newManager(a.platform, a.plan, a.peers, rpc.Identify, a.events, a.metrics, a.log)
		a.manager.parts.Git.Dir = filepath.Join(a.cfg.DataDir, "commits")
		a.manager.parts.Git.Deploy = a.deployCommit
		a.manager.parts.Git.Listen = listenIn
		a.manager.parts.Deployments = a.deployments
	}
	a.storedImages = a.newImageStore()
	a.fetcher = newImageFetcher(a.engine.Images, a.storedImages, a.peers, a.log)
	a.local = a.newLocal(a.id, a.state.Load, a.peers.client.ToLeader, &downloads{a.fetcher, a.peers.contentSources}, a.outbox)
}

// addIdentity constructs the components that renew this node's certificate, and that find the node's cluster
// again after a disaster recovery.
func (a *assembly) addIdentity() {
	a.followedEpoch = a.plan.FollowedEpoch(a.log)
	a.outside = nodenet.NewOutside(a.local.nodenet, nodenet.OutsideConfig{
		Port:        a.peers.node.Port,
		Credentials: a.plan.Credentials,
		Follow:      a.followedEpoch.Follow,
		Moved:       a.peers.managers.Moved,
	})
	a.followedEpoch.Elsewhere = a.outside.Hint
	a.followedEpoch.Leader = a.peers.client.LastAsked
	a.followedEpoch.State = a.state.Load
	a.renewer = ca.NewRenewer(ca.RenewerConfig{
		Dir:         cluster.TLSDir(a.cfg.DataDir),
		Credentials: a.plan.Credentials,
		Key:         a.plan.KeyStore.DataKey(),
		Own:         a.manager.ownCluster(),
		Renew: func(ctx context.Context, request []byte) (ca.Bundle, error) {
			return membership.Renew(ctx, a.peers.client, request)
		},
		Prove: func(ctx context.Context, request []byte) (ca.Bundle, error) {
			return a.peers.renewExpired(ctx, a.outside, request)
		},
		Log: a.log,
	})
}

// addRemote constructs the components that handle requests from the leader and from other nodes, such as
// requests for volumes, builds and images.
func (a *assembly) addRemote() {
	a.volumes = newVolumeAgent(a.engine, a.peers, a.state.Load, a.log)
	a.volumes.HostPath = a.platform.HostPath
	a.volumes.PollsFiles = a.platform.PollsFiles
	a.volumes.Disks = a.pathDisks()
	a.volumes.Host = a.volumeHost()
	a.volumes.Gate = a.local.startGate
	a.builder = a.newBuilder()
	a.remote = &remote.Node{
		Engine:       a.engine,
		State:        a.state.Load,
		PortOwner:    portOwnerOutsideMesh(a.mesh.ServesIPv6, a.mesh.user, a.mesh.http),
		SocketPorts:  netkit.SocketPorts,
		Listeners:    listenersOutside(a.platform, a.mesh.ServesIPv6, a.mesh.user),
		Usage:        a.local.usage,
		FileSystem:   a.disk.measure,
		StoredImages: a.storedImages,
		ContentSize:  contentUsage(a.cfg.DataDir),
		Canary:       canaryMetrics(a.mesh.http),
		RouteTraffic: a.mesh.http.Traffic,
		ProxyStatus:  a.mesh.http.Status,
		AccessLog:    accessLog(routerDir(a.cfg.DataDir), a.platform.Hostname()),
		StoredLogs:   a.local.logs.Query,
		Volumes:      a.volumes,
		Builder:      a.builder,
		Paths:        a.local.underlay.Status,
		Probe:        newLinkProbe(a.cfg, a.log),
		Images:       a.fetcher,
		Host:         a.platform.NewHost(a.cfg),
		Store:        a.peers.store,
		Log:          a.log,
	}
	a.remote.DNSChallenges = &dns01.Responder{Network: a.platform.Network}
	a.source = newImageSource(a.engine.Images, a.storedImages, a.cfg.DataDir, a.peers, a.log)
	a.volumes.Images = a.source
}

// addSession constructs the client for this node's session with the leader, and the component that applies
// each desired state that the leader sends.
func (a *assembly) addSession() {
	a.muter = gossip.NewMuter(a.peers.hosts, a.local.mute)
	a.keeper = a.newStayKeeper()
	a.intake = &stateApplier{
		plan:    a.plan,
		state:   a.state,
		peers:   a.peers,
		renewer: a.renewer,
		local:   a.local,
		muter:   a.muter,
		keeper:  a.keeper,
		images:  a.source,
		certs:   a.newCertificateStore(),
		heard:   a.heard,
		took:    a.metrics.Apply,
		log:     a.log,
	}
	a.client = session.NewClient(session.ClientConfig{
		Leader: a.peers.client.LeaderTransport,
		Moved:  a.peers.managers.Moved,
		Apply:  a.intake.apply,
		Outbox: a.outbox,
		Online: func(yes bool) {
			a.local.online(yes)
			a.followedEpoch.Online(yes)
			a.outside.Online(yes)
			a.peers.hosts.Online(yes)
		},
		Follow:        a.followedEpoch.Follow,
		Lost:          a.peers.client.LeaderLost,
		Link:          a.peers.client.LeaderLink,
		Methods:       a.remote.Methods(),
		StreamMethods: a.remote.StreamMethods(),
		Log:           a.log,
	})
}

// member combines the constructed components into the object that runs this node as a cluster member.
func (a *assembly) member() *member {
	facts := a.doctorFacts()
	guard := &cloneGuard{dataDir: a.cfg.DataDir, machine: a.platform.Machine(), refused: make(chan struct{})}
	m := &member{
		parts:   membership.Parts{Plan: a.plan, Heard: a.heard, Refused: guard.refused, Client: a.peers.client, Outside: a.outside},
		local:   a.local,
		peers:   a.peers,
		manager: a.manager,
		facts:   facts,
		removed: a.client.Removed,
		renewer: a.renewer,
		keeper:  a.keeper,
		guard:   guard,
		volumes: a.volumes,
		work:    append(a.work(), a.serveNodes(facts)),
	}
	if a.manager != nil {
		a.manager.ownNode = a.remote
		m.parts.Manager = a.manager.Manager
		m.work = append(m.work, a.manager.run, a.manager.followUnderlay(a.local.nodenet, a.peers, a.id))
	}
	m.work = append(m.work, guard.recordHost, guard.watchWhileOffline)
	guard.member = m
	return m
}

// doctorFacts returns the sources of the facts that "shoal doctor" checks.
func (a *assembly) doctorFacts() *collect.Node {
	facts := &collect.Node{
		NodeID:       a.id.NodeID,
		DataPathPort: a.id.DataPathPort,
		State:        a.state.Load,
		Kept:         a.keeper.Resumed,
		Unserved:     a.keeper.Unserved,
		Managers:     a.peers.managers,
		Hosts:        a.peers.hosts,
		HungMounts:   a.engine.Volumes.FindHungMounts,
		Cluster:      a.peers.node,
		Store:        a.peers.store,
		Credentials:  a.plan.Credentials,
		RenewalDue:   a.renewer.Due,
		Network:      a.local.net,
		Mesh:         a.mesh,
		Routes:       a.mesh.http,
		Names:        a.local.nameServer,
		WireGuard:    a.local.wireguard,
		Underlay:     a.local.nodenet,
		Paths:        a.local.underlay.Status,
		InUse:        a.local.inUse,
		Floating:     a.local.floating,
		Containers:   a.engine.Tasks.List,
		PortOwners:   a.remote.PortOwners,
		FileSystem:   a.disk.measureFullest,
		DiskUses:     a.engine.Disk.DiskUses,
		ImagesStuck:  a.local.images.Stuck,
		Session:      a.manager.hasSession,
		Refused:      a.client.Refused,
		Replaced:     a.manager.isReplaced,
	}
	if a.manager != nil {
		facts.ImageProblems = a.manager.parts.ImageCopies.Problems
	}
	if a.platform.Plane == nil {
		facts.TryCreate = a.engine.Tasks.TryCreate
	}
	a.remote.SelfTest = facts.SelfTest
	return facts
}

// serveNodes returns the function that answers other nodes on this node's port.
func (a *assembly) serveNodes(facts *collect.Node) func(context.Context) error {
	rules := rpc.WorkerRules(a.state.Load)
	endpoints := workerEndpoints(collect.NewProber(facts), a.followedEpoch, a.peers.managers, a.source, a.volumes, a.keeper)
	if a.manager != nil {
		rules = a.manager.rules
		endpoints = a.manager.endpoints(append(endpoints, a.browsers.apps.endpoint()), a.api, a.browsers.own)
	}
	return func(ctx context.Context) error { return rpc.Serve(ctx, a.peers.node.Port, rules, endpoints, a.log) }
}

// work returns the long-running background functions that run on both managers and workers.
func (a *assembly) work() []func(context.Context) error {
	l, outbox, leader := a.local, a.outbox, a.peers.client.ToLeader
	describe := &describer{
		state:       a.state.Load,
		id:          a.id,
		features:    a.features,
		lag:         a.replicationLag,
		machine:     a.platform.Machine,
		hostNetwork: a.plan.Network,
		engine:      a.engine,
		worker:      l.worker,
		processes:   l.leases,
		isBlocked:   a.platform.OutputIsBlocked,
		credentials: a.plan.Credentials,
		renewed:     a.renewer.Changed(),
		net:         l.net,
		networkless: a.mesh.networkless,
		inUse:       l.inUse,
		floating:    l.floating,
		nodenet:     l.nodenet,
		outbox:      outbox,
		log:         a.log,
	}
	return append(l.work(),
		a.newReclaimer().Run,
		a.peers.node.Run,
		a.outside.Run,
		a.muter.Run,
		a.client.Run,
		a.renewer.Run,
		l.net.RotateKeys,
		a.engine.Tools.CollectDebugContainers,
		l.inUse.Run,
		l.images.Run,
		a.builder.Run,
		a.volumes.RunTrash,
		a.volumes.RunPoints,
		l.attachments.RetryStarts,
		func(ctx context.Context) error {
			// Record which services may already have clients on this node before the node sends its first
			// message (Hello) to the leader.
			outbox.Clients(earlierClients())
			a.engine.ProjectFiles.ReportTo(outbox.WrittenFiles)
			return describe.run(ctx)
		},
		func(ctx context.Context) error { return a.engine.ProjectFiles.Watch(ctx, a.platform.PollsFiles) },
		func(ctx context.Context) error {
			return a.engine.ProjectFiles.CollectDownloads(ctx, a.state.Load, func(err error) {
				a.log.Warn("cannot remove unused downloads of project files", zap.Error(err))
			})
		},
		func(ctx context.Context) error { return a.storedImages.Run(ctx, a.source) },
		func(ctx context.Context) error { return l.usage.Run(ctx, outbox.Usage) },
		func(ctx context.Context) error { return a.remote.WatchPorts(ctx, outbox.HeldPorts) },
		func(ctx context.Context) error { return a.mesh.forwardAsked(ctx, outbox.Wake) },
		func(ctx context.Context) error { return a.mesh.reportClients(ctx, a.state.Load, outbox.Clients) },
		func(ctx context.Context) error {
			return a.certificates.run(ctx, orKeptCertificate(leader, a.keeper, l.session.up.Load))
		},
		func(ctx context.Context) error { return a.keeper.Run(ctx, a.intake.resume) },
		func(ctx context.Context) error { return a.intake.certs.Run(ctx, a.keeper.Certificates()) },
		func(ctx context.Context) error { return a.browsers.join(ctx, a.peers.client) },
		func(ctx context.Context) error { return a.browsers.apps.join(ctx, a.peers.client, a.peers.managers) },
		func(ctx context.Context) error { return a.journal.Run(ctx, auditSender(leader)) },
		func(ctx context.Context) error { return a.peers.hosts.Run(ctx, a.peers.node.Port) },
		func(ctx context.Context) error { return l.attachments.Run(ctx, l.plugin.InUse) },
	)
}

// startedHook wraps a task executor, and calls a callback each time a container has been started.
type startedHook struct {
	task.Executor
	started func()
}

func (h startedHook) Start(ctx context.Context, containerID string) error {
	err := h.Executor.Start(ctx, containerID)
	if err == nil || errors.Is(err, task.ErrHookStarted) {
		h.started()
	}
	return err
}
