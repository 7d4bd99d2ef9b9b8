package membership

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// Hosts reports which hosts this node can reach, and at which addresses.
type Hosts interface {
	rpc.Hosts
	Unreachable(nodeID string) bool
}

// Managers reports the status of the cluster's managers. It implements control.Members.
type Managers struct {
	Self  string // Self is this node's ID.
	Store *store.Store
	Raft  *cluster.Raft
	Hosts Hosts
	Known *rpc.Managers // Known is the saved list of managers, which is used until the cluster state is available.
}

// Leader implements control.Members.
func (m *Managers) Leader() string {
	nodeID, _ := m.Raft.Leader()
	return nodeID
}

// Applied implements control.Members.
func (m *Managers) Applied() uint64 { return m.Raft.Stats().AppliedIndex }

// Reachable implements control.Members. A manager is reachable if three conditions hold. Its session with the
// leader is up (READY). This node can reach its host, which can fail before the node status changes. It is a
// raft voter, which it becomes some time after joining. Without a quorum the status is old, so only gossip counts.
func (m *Managers) Reachable(nodeID string) bool {
	if nodeID == m.Self {
		return true
	}
	if m.Raft.Quorum() == cluster.QuorumLost {
		_, answers := m.Hosts.Addr(nodeID)
		return answers
	}
	n, ok := m.Store.View().Nodes.Get(nodeID)
	return ok && n.Status.State == swarm.NodeStateReady && !m.Hosts.Unreachable(nodeID) &&
		slices.Contains(m.Raft.Stats().Servers, cluster.Server{NodeID: nodeID, Voter: true})
}

// others returns the number of other managers.
func (m *Managers) others() int { return m.remaining(m.Store.View()).Managers }

// Remaining returns the number of managers, and of reachable managers, that would remain if this manager left.
func (m *Managers) Remaining() clusterapi.RemainingManagers {
	v := m.Store.View()
	if v.Cluster() != nil {
		return m.remaining(v)
	}
	r := clusterapi.RemainingManagers{Present: true} // This manager has just started and has no leader yet.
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
	// OnRecovery changes the state after a restore or a forced new cluster, before the leader acts on it. It is
	// repeated until it has succeeded, also after a restart. It may be nil.
	OnRecovery func(context.Context, *store.Store) error
	// IsBehind reports whether one manager has less of the cluster's content on its disk than another. It may be nil.
	IsBehind func(ctx context.Context, nodeID, thanNodeID string) (bool, error)
	Log      *zap.Logger
}

// Manager runs the membership logic of a manager node. It tracks leadership, keeps the raft configuration in
// sync with the set of managers, and applies the cluster's autolock setting to the manager's data key.
type Manager struct {
	*Managers
	cfg ManagerConfig

	// leading is set while this manager is the leader and has applied all log entries that earlier leaders committed.
	leading atomic.Bool
	// forced is set after a recovery until this manager has demoted the other managers.
	forced bool
	// admitting is held while a joining node is assigned an IP address in the WireGuard network. Without this
	// lock, all but one of the concurrent transactions would conflict.
	admitting sync.Mutex
	failures  failureCounts
	replayed  replayedState
}

func NewManager(cfg ManagerConfig) *Manager {
	return &Manager{Managers: cfg.Managers, cfg: cfg, forced: cfg.Record.Get().Forced}
}

// Leading reports whether this manager is the leader and has applied all log entries that earlier leaders committed.
func (m *Manager) Leading() bool { return m.leading.Load() }

// verifyTimeout is how long a request waits for a quorum to confirm that this manager is still the leader.
const verifyTimeout = 2 * time.Second

// Usable reports whether this manager can read and write the cluster state. That is the case if it is the
// leader and a quorum has just confirmed its leadership, so that reads are not stale.
func (m *Manager) Usable(ctx context.Context) bool {
	if !m.Leading() || m.cfg.Store.View().Cluster() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	return m.cfg.Raft.VerifyLeader(ctx) == nil
}

// Lead runs the leader's membership jobs together with the given jobs.
func (m *Manager) Lead(ctx context.Context, jobs ...reconcile.Job) error {
	if m.forced {
		if err := m.completeRecovery(ctx); err != nil {
			return err
		}
		m.forced = false
	}
	own := []reconcile.Job{{Name: "raft membership", Run: m.reconcileVoters}, {Name: "unlock keys", Run: m.retireKeys}}
	if m.cfg.Record.Get().Restored {
		own = append(own, reconcile.Job{Name: "restore announcement", Run: m.announceToNodes})
	}
	return m.Serve(ctx, slices.Concat(jobs, own)...)
}

// Serve makes this manager handle requests as the leader, and runs the jobs, until ctx is canceled. If a job
// fails, only that job is restarted.
func (m *Manager) Serve(ctx context.Context, jobs ...reconcile.Job) error {
	for _, job := range jobs {
		m.failures.add(job.Name, 0) // Prometheus misses the first failure unless it has seen a zero before.
	}
	m.leading.Store(true)
	var running sync.WaitGroup
	running.Go(func() { reconcile.Supervise(ctx, m.jobFailed, jobs...) })
	<-ctx.Done()
	// Clear the leading flag immediately instead of after all jobs have stopped. This manager may be
	// re-elected in the meantime, and would then wrongly appear to have applied the entries that another
	// leader committed in between.
	m.leading.Store(false)
	running.Wait()
	return nil
}

// leads reports whether this manager is the leader, and returns a channel that signals when to check again.
// Running.await uses this function as a condition to wait for.
func (m *Manager) leads() (bool, <-chan struct{}) {
	again := make(chan struct{})
	if m.Leading() {
		return true, again
	}
	time.AfterFunc(leaderPoll, func() { close(again) })
	return false, again
}

// leaderPoll is how often the first node of a new cluster checks whether it has become the leader.
const leaderPoll = 10 * time.Millisecond

// progress returns the index of the last raft log entry that a new manager has applied.
func (m *Manager) progress(ctx context.Context, n *api.Node) (applied uint64, err error) {
	return ProgressCall.Ask(ctx, m.cfg.Client.ToNode(n.ID, n.Addr), rpc.None{})
}
