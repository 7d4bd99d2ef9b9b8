package daemon

import (
	"context"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/nodes/maintenance"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/facts"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/task/remote"
)

// manager contains the components that a manager runs in addition to those of a worker.
type manager struct {
	*membership.Manager
	store     *store.Store
	raft      *cluster.Raft
	sessions  *session.Server            // serves the nodes' sessions while this manager is the leader
	service   *orchestrator.Orchestrator // reconciles services while this manager is the leader
	scaler    *orchestrator.Autoscaler   // adjusts the replica counts of services while this manager is the leader
	control   *control.Control
	nodes     *remote.Nodes
	parts     features.Parts // the components that feature modules, such as volumes and certificates, use on this manager
	forward   *rpc.Forwarder
	rules     rpc.Rules
	registrar nodenet.Registrar
	events    *events.Hub

	ownNode *remote.Node // runs the calls to this node that need no session
	// controlOf returns the cluster API operations on a copy of the state.
	controlOf func(*store.Store) *control.Control
}

func newManager(
	platform Platform, plan membership.Plan, p *peers, identify func(*http.Request) (string, error),
	hub *events.Hub, figures *metrics.Metrics, log *zap.Logger,
) *manager {
	id := plan.Record.Get()
	m := &manager{store: p.store, raft: p.node.Raft, events: hub}
	followedEpoch := plan.FollowedEpoch(log)
	asked := notify.NewSet()
	m.store.Observe(func(at time.Time, old, now api.Object) {
		hub.Observe(at, old, now)
		if platform.Observer != nil {
			platform.Observer.Changed(at, old, now)
		}
	})
	m.sessions = session.NewServer(session.ServerConfig{
		Store:    p.store,
		Identify: identify,
		Leader:   p.client.Leader,
		Hosts:    p.hosts,
		Asked:    asked,
		Claim:    func() (uint64, []byte) { return m.Claim() },
		Replaced: func(by []byte) { followedEpoch.Receive(by) },
		Renew:    m.renewLeases,
		Machine:  platform.Machine(),
		Log:      log,

		Own:           m.local,
		HasLostQuorum: m.hasLostQuorum,
	})
	m.service = orchestrator.New(orchestrator.Config{
		Store:      p.store,
		Planned:    func(took time.Duration) { figures.Plan.Observe(took.Seconds()) },
		Recovered:  id.Forced || id.Restored,
		MayReturn:  func(v *store.View, s *api.Service) error { return m.control.MayRollBack(v, s) },
		OnRollback: func(tx *store.Tx, was, is *api.Service) error { return m.control.RecordRollback(tx, was, is) },
		Log:        log,

		Dependencies: releases.Dependencies,
	})
	m.scaler = orchestrator.NewAutoscaler(orchestrator.AutoscalerConfig{Store: p.store, Usage: m.sessions.Usage, Asked: asked, Log: log})
	members := &membership.Managers{Self: id.NodeID, Store: p.store, Raft: p.node.Raft, Hosts: p.hosts, Known: p.managers}
	registries := facts.New()
	m.nodes = &remote.Nodes{Sessions: m.sessions, Store: p.store, Log: log, Manifests: registries}
	m.parts = m.newFeatureParts(id.NodeID, platform, log)
	m.parts.Content = newContentReplica(plan, p, log)
	m.parts.Publisher = acme.NewPublisher(m.parts.Certificates, m.parts.Domains.Republish, m.sessions.AnnounceCertificates)
	m.controlOf = func(state *store.Store) *control.Control {
		return m.newControl(state, members, registries, platform.RunSelf, log)
	}
	m.control = m.controlOf(m.store)
	m.Manager = membership.NewManager(membership.ManagerConfig{
		Managers:      members,
		Record:        plan.Record,
		FollowedEpoch: followedEpoch,
		KeyStore:      plan.KeyStore,
		Control:       m.control,
		Client:        p.client,
		Connected:     m.sessions.Connected,
		OnRecovery:    m.afterRecovery,
		IsBehind:      m.parts.Content.IsBehind,
		Log:           log,
	})
	m.forward = rpc.NewForwarder(p.client)
	m.rules = rpc.ManagerRules(p.node, p.store, p.client, m.Leading)
	return m
}

// newFeatureParts constructs the manager components that feature modules use, such as the volume controller
// and the certificate manager. They must be constructed before the object that implements the cluster API
// (Control), because that object uses some of them.
func (m *manager) newFeatureParts(nodeID string, platform Platform, log *zap.Logger) features.Parts {
	domains := routeapi.NewHosts(m.store)
	return features.Parts{
		NodeID:      nodeID,
		Volumes:     volumes.New(m.store, m.nodes, log),
		ImageCopies: imagecopies.New(m.store, m.nodes, log),
		Domains:     domains,
		Certificates: acme.New(acme.Config{
			Store:    m.store,
			Wanted:   domains.Wanted,
			Changed:  domains.Changed,
			Settings: domains.Settings,
			DNS:      &dns01.Client{Network: platform.Network, Nodes: m.nodes, Log: log.Named("certificates")},
			Log:      log.Named("certificates"),

			AwaitProxies:   func(ctx context.Context) { routeapi.AwaitProxies(ctx, m.control) },
			ForeignRecords: func(ctx context.Context, name string) string { return routeapi.ForeignRecords(ctx, m.control, name) },
		}),
		AuditKeeper: audit.NewCompactor(m.store, log),
		AuditSender: audit.NewSender(m.store, log),
		Git:         gitapi.Leader{Every: gitapi.Every, SetStatus: git.SetStatus, ReadChecks: git.ReadChecks},
		Links:       m.nodes,
		Disks:       m.nodes.FileSystems,
		Partitioned: m.sessions.Partitioned,
		Log:         log,
	}
}

func (m *manager) newControl(
	state *store.Store, members control.Members, registries control.ImageFacts, runSelf SelfRunner, log *zap.Logger,
) *control.Control {
	return control.New(control.Config{
		Store:         state,
		Ports:         m.nodes,
		Images:        m.nodes,
		Usage:         m.nodes,
		Disks:         m.nodes,
		Paths:         m.nodes,
		Links:         m.nodes,
		Canaries:      m.nodes,
		Traffic:       m.nodes,
		PortProber:    m.nodes,
		Volumes:       m.nodes,
		Builders:      m.nodes,
		Content:       m.parts.Content,
		Deployments:   &deployments.Logs{},
		Hosts:         m.nodes,
		Members:       members,
		Autoscaling:   m.scaler.Autoscaling,
		Certificates:  m.parts.Certificates,
		Resolver:      net.DefaultResolver,
		Facts:         registries,
		Repositories:  repositories{runSelf},
		Sandbox:       runSelf.newSandbox(func() string { return m.parts.Git.Dir }),
		Transferred:   m.parts.Volumes.Progress,
		ImageProblems: m.parts.ImageCopies.Problems,
		AwaitImages:   m.parts.ImageCopies.AwaitCopies,
		Log:           log,

		SoleImageHolders: m.parts.ImageCopies.SoleHolders,
		HeldImages:       m.parts.ImageCopies.HeldBy,
		AnnounceUpdate:   m.service.AnnounceUpdate,
	})
}

func (m *manager) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return m.raft.RunAsLeader(ctx, func(ctx context.Context) error { return m.LeadUnlessReplaced(ctx, m.lead) })
	})
	g.Go(func() error { return m.raft.FollowSpec(ctx, m.store) })
	g.Go(func() error { return m.parts.Content.Run(ctx) })
	g.Go(func() error { return m.KeepLocked(ctx) })
	g.Go(func() error { return m.KeepDataFormat(ctx) })
	g.Go(func() error { return m.AskWithoutLeader(ctx) })
	g.Go(func() error { return m.publishLeaderEvents(ctx) })
	defer m.forward.Close()
	return g.Wait()
}

// lead runs the background jobs that only the leader runs. A job that fails is restarted without affecting
// the other jobs.
func (m *manager) lead(ctx context.Context) error {
	if err := migration.Prepare(ctx, m.store); err != nil {
		return err
	}
	core := []reconcile.Job{
		{Name: "node sessions", Run: m.sessions.Run},
		{Name: "orchestrator", Run: m.service.Run},
		{Name: "autoscaler", Run: m.scaler.Run},
		{Name: "usage reports", Run: m.nodes.FollowUsage},
	}
	return m.Lead(ctx, slices.Concat(core, m.features().Jobs(m.control))...)
}

// features returns the daemon's feature modules, such as volumes, builds and alerts, set up to use this
// manager's components.
func (m *manager) features() feature.List { return features.All(m.parts) }

// publishLeaderEvents publishes an event for each leader change. Learning of the first leader does not count
// as a change.
func (m *manager) publishLeaderEvents(ctx context.Context) error {
	for was := ""; ; {
		is, err := m.raft.NextLeader(ctx, was)
		if err != nil {
			return err
		}
		if was != "" {
			nodes := m.store.View().Nodes
			before, _ := nodes.Get(was)
			now, _ := nodes.Get(is)
			m.events.Leads(time.Now(), before, now)
		}
		was = is
	}
}

// hasSession reports whether this manager is the leader and has an open session with the given node.
func (m *manager) hasSession(nodeID string) bool {
	return m.Leading() && slices.Contains(m.sessions.Connected(), nodeID)
}

// isReplaced reports whether this node is a manager that other managers have replaced.
func (m *manager) isReplaced() bool { return m != nil && m.Replaced() != nil }

// ownCluster returns a function that provides the cluster object, which a manager needs to sign its own
// certificate. It returns nil on a worker.
func (m *manager) ownCluster() func() (*api.Cluster, error) {
	if m == nil {
		return nil
	}
	return func() (*api.Cluster, error) {
		if cl := m.OwnState().View().Cluster(); cl != nil {
			return cl, nil
		}
		return nil, errdefs.ErrUnavailable.WithMessage("sign this manager's own certificate: the cluster's state is not known yet")
	}
}

// clusterOnDisk returns the cluster object from this manager's disk, nil if there is
// none.
func (m *manager) clusterOnDisk() (*api.Cluster, error) {
	state := store.New()
	if err := m.raft.LoadFromDisk(state); err != nil {
		if errdefs.IsNotFound(err) {
			return nil, nil // The manager had only started to join, so it has no state on disk yet.
		}
		return nil, err
	}
	return state.View().Cluster(), nil
}

// afterRecovery changes the state after a restore or a forced new cluster, before the leader acts on it.
func (m *manager) afterRecovery(ctx context.Context, state *store.Store) error {
	if err := m.registrar.RegisterSelf(ctx); err != nil {
		return err
	}
	if err := volumes.AfterRecovery(ctx, state, time.Now()); err != nil {
		return err
	}
	if err := orchestrator.AfterRecovery(ctx, state); err != nil {
		return err
	}
	if err := deployments.AfterRecovery(ctx, state, time.Now()); err != nil {
		return err
	}
	return maintenance.AfterRecovery(ctx, state, time.Now())
}
