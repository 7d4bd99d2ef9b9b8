package membership

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"shoal/cluster"
	"shoal/cluster/clusterapi"
	"shoal/cluster/rpc"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// Hosts reports which hosts this node can reach, and where.
type Hosts interface {
	rpc.Hosts
	Unreachable(nodeID string) bool
}

// Managers knows the state of the managers. It implements control.Members.
type Managers struct {
	Self  string // node ID
	Store *store.Store
	Raft  *cluster.Raft
	Hosts Hosts
	Known *rpc.Managers // used before there is a state
}

// Leader implements control.Members.
func (m *Managers) Leader() string {
	nodeID, _ := m.Raft.Leader()
	return nodeID
}

// Applied implements control.Members.
func (m *Managers) Applied() uint64 { return m.Raft.Stats().AppliedIndex }

// Reachable implements control.Members. A manager is reachable if its session with
// the leader is up (READY), this node can reach its host, which may fail before the
// status changes, and it has a vote in raft, which it gets some time after it joined.
func (m *Managers) Reachable(nodeID string) bool {
	if nodeID == m.Self {
		return true
	}
	n, ok := m.Store.View().Nodes.Get(nodeID)
	return ok && n.Status.State == swarm.NodeStateReady && !m.Hosts.Unreachable(nodeID) &&
		slices.Contains(m.Raft.Stats().Servers, cluster.Server{NodeID: nodeID, Voter: true})
}

// others returns the number of other managers.
func (m *Managers) others() int { return m.remaining(m.Store.View()).Managers }

// Remaining returns what would be left without this manager.
func (m *Managers) Remaining() clusterapi.RemainingManagers {
	v := m.Store.View()
	if v.Cluster() != nil {
		return m.remaining(v)
	}
	r := clusterapi.RemainingManagers{Present: true} // just started, and no leader yet
	for _, p := range m.Known.List() {
		if p.NodeID == m.Self {
			continue
		}
		r.Managers++
		if _, ok := m.Hosts.Addr(p.NodeID); ok {
			r.Reachable++
		}
	}
	return r
}

func (m *Managers) remaining(v *store.View) clusterapi.RemainingManagers {
	r := clusterapi.RemainingManagers{Present: true}
	for o := range v.Nodes.All() {
		if o.ID == m.Self || o.Role != swarm.NodeRoleManager {
			continue
		}
		r.Managers++
		if m.Reachable(o.ID) {
			r.Reachable++
		}
	}
	return r
}

// ManagerConfig configures a Manager.
type ManagerConfig struct {
	*Managers
	Record        *Record
	FollowedEpoch FollowedEpoch
	KeyStore      *KeyStore
	Control       *control.Control
	Client        *rpc.Client
	// Connected returns the nodes that have a session with this manager.
	Connected func() []string
	// OnRecovery changes the state after a restore or a forced new cluster, before the leader acts on it. It may be nil.
	OnRecovery func(tx *store.Tx, now time.Time) error
	Log        *zap.Logger
}

// Manager runs a manager's part of membership: it tracks leadership, keeps raft's
// servers equal to the managers, and applies the cluster's lock to its data key.
type Manager struct {
	*Managers
	cfg ManagerConfig

	// leading is set while this manager leads and has applied everything that
	// earlier leaders committed.
	leading atomic.Bool
	// forced is set until this manager has demoted the others after a recovery.
	forced bool
	// admitting is held while a node gets an address in the WireGuard network: of many transactions at once,
	// all but one would conflict.
	admitting sync.Mutex
}

func NewManager(cfg ManagerConfig) *Manager {
	return &Manager{Managers: cfg.Managers, cfg: cfg, forced: cfg.Record.Get().Forced}
}

// Leading reports whether this manager leads and has applied everything that
// earlier leaders committed.
func (m *Manager) Leading() bool { return m.leading.Load() }

// verifyTimeout bounds how long a request waits for a quorum to confirm that this
// manager still leads.
const verifyTimeout = 2 * time.Second

// Usable reports whether this manager can read and write the cluster's state: it
// leads, and a quorum has just confirmed that, so no read is stale.
func (m *Manager) Usable(ctx context.Context) bool {
	if !m.Leading() || m.cfg.Store.View().Cluster() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	return m.cfg.Raft.VerifyLeader(ctx) == nil
}

// Lead runs the leader's part of membership, together with the leader's other work.
func (m *Manager) Lead(ctx context.Context, work ...func(context.Context) error) error {
	if m.forced {
		if err := m.demoteOthers(ctx); err != nil {
			return err
		}
		m.forced = false
	}
	if m.cfg.Record.Get().Restored {
		work = append(work, m.tellNodes)
	}
	return m.Serve(ctx, append(work, m.voters, m.retireKeys)...)
}

// Serve makes this manager answer as the leader while work runs.
func (m *Manager) Serve(ctx context.Context, work ...func(context.Context) error) error {
	m.leading.Store(true)
	defer m.leading.Store(false)
	g, ctx := errgroup.WithContext(ctx)
	// Reset it at once, not only when all work has ended: this manager may be
	// elected again meanwhile, and would seem to have applied what another leader
	// committed in between.
	g.Go(func() error {
		<-ctx.Done()
		m.leading.Store(false)
		return nil
	})
	for _, do := range work {
		g.Go(func() error { return do(ctx) })
	}
	return g.Wait()
}

// leads is a condition for await.
func (m *Manager) leads() (bool, <-chan struct{}) {
	again := make(chan struct{})
	if m.Leading() {
		return true, again
	}
	time.AfterFunc(leaderPoll, func() { close(again) })
	return false, again
}

// leaderPoll is how often the node of a new cluster checks whether it leads.
const leaderPoll = 10 * time.Millisecond

// progress returns the index up to which a new manager has applied the log.
func (m *Manager) progress(ctx context.Context, n *api.Node) (applied uint64, err error) {
	return applied, m.cfg.Client.Get(ctx, n.ID, n.Addr, PathProgress, &applied)
}
