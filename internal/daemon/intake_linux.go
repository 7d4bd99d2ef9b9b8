package daemon

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/lb/certstore"
	"github.com/shoal-cluster/shoal/network/overlay"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/stay"
)

// stateApplier passes the desired state from the managers to this node's components, in the right order.
type stateApplier struct {
	plan    membership.Plan
	state   *atomic.Pointer[api.NodeState]
	peers   *peers
	renewer *ca.Renewer
	local   *local
	muter   *gossip.Muter
	images  *images.Source
	keeper  *stay.Keeper
	certs   *certstore.Store
	heard   chan struct{} // closed when the first state arrives
	once    sync.Once
	took    prometheus.Histogram
	log     *zap.Logger
}

// apply applies a new desired state: first to the overlay network, then to the routing mesh that uses it, and
// then to the tasks. With this order, a task no longer gets new connections by the time it is told to stop.
// If apply returns an error, such a task may still get connections.
func (in *stateApplier) apply(ctx context.Context, s *api.NodeState) error {
	start := time.Now()
	defer func() { in.took.Observe(time.Since(start).Seconds()) }()
	// Pass the new state first to the component that saves it on disk. This call waits until any older state
	// from disk has been applied, and prevents that older state from being applied later.
	in.keeper.Set(s)
	in.state.Store(s)
	in.local.nodenet.SetState(s, in.plan.Record.Get().Epoch)
	if len(s.GossipKeys) > 0 {
		if err := in.peers.hosts.SetKeys(secret.RevealAllBytes(s.GossipKeys)); err != nil {
			in.log.Error("cannot use the managers' gossip keys", zap.Error(err))
		}
	}
	in.peers.hosts.Refresh()
	in.renewer.Set(s.Trust)
	in.certs.Set(s)
	in.local.floating.Set(s)
	served := in.serve(ctx, s)
	in.images.SetLimit(s.ImageLimit)
	in.local.logs.Set(s)
	in.local.worker.Set(s)
	in.peers.managers.Update(s.Node, s.Peers)
	in.once.Do(func() { close(in.heard) })
	in.note(s)
	return served
}

// resume applies the desired state that this node saved on disk. It is used while no manager is reachable.
func (in *stateApplier) resume(ctx context.Context, s *api.NodeState) {
	in.state.Store(s)
	in.peers.hosts.Refresh()
	domains := certstore.Domains(s, func(*api.Endpoint) bool { return true })
	if len(domains) > 0 && len(in.keeper.Certificates()) == 0 {
		in.local.mesh.http.AwaitCertificates()
	}
	_ = in.serve(ctx, s) // serve has already logged the error, and the routing mesh retries automatically.
}

// serve passes a desired state to the components that route client traffic to tasks. It returns the routing
// mesh's error.
func (in *stateApplier) serve(ctx context.Context, s *api.NodeState) error {
	// Errors are not logged while the daemon is shutting down, because the next start applies the complete
	// state again.
	if err := in.local.net.Set(ctx, s); err != nil && ctx.Err() == nil && !overlay.IsUnusable(err) {
		in.log.Error("cannot update the overlay; retrying", zap.Error(err))
	}
	if err := in.local.plugin.Set(s); err != nil && ctx.Err() == nil {
		in.log.Error("cannot update the containers' routes to their networks' subnets", zap.Error(err))
	}
	served := in.local.mesh.Set(ctx, s)
	if err := served; err != nil && ctx.Err() == nil {
		in.log.Error("cannot update the routing mesh; retrying", zap.Error(err))
	}
	in.local.nameServer.Set(s)
	in.local.inUse.Set(s)
	in.muter.Set(s)
	return served
}

// saveManagers saves the managers' addresses if they have changed, or if the last attempt has failed.
func (in *stateApplier) saveManagers() {
	record := in.plan.Record
	saved, managers, former := record.Get(), in.peers.managers.List(), in.peers.managers.Former()
	joined := saved.Joining && in.hasLog()
	changed := joined || !slices.Equal(saved.Managers, managers) || !slices.Equal(saved.FormerManagers, former)
	if !changed && !record.HasUnsavedChange() {
		return
	}
	err := record.Change(func(id *membership.Identity) {
		id.Managers = managers
		id.FormerManagers = former
		id.Joining = id.Joining && !joined
	})
	if err != nil && changed {
		in.log.Error("cannot save the managers' addresses; after a restart, this node may not find them", zap.Error(err))
	}
}

// note saves the managers' addresses from a new state. It also signals when the managers want this node to
// change its role or move to another address.
func (in *stateApplier) note(s *api.NodeState) {
	in.saveManagers()
	saved := in.plan.Record.Get()
	if u := s.Node.Underlay; u.Step == api.MoveNow && !saved.Underlay.On() {
		select {
		case in.plan.Moves <- membership.Move{NodeID: saved.NodeID, Underlay: s.Underlay, Addr: u.Addr}:
		default: // The move has already been signaled.
		}
	}
	if s.Node.Retiring && in.plan.Role() == swarm.NodeRoleWorker {
		select {
		case in.plan.Retirements <- saved.NodeID:
		default: // The retirement has already been signaled.
		}
	}
	// A manager that was demoted and promoted again while it was disconnected has no role to change. But the leader
	// completes a promotion only when it issues a certificate.
	isPromoted := s.Node.Role == swarm.NodeRoleWorker && s.Node.Spec.Role == swarm.NodeRoleManager
	if isPromoted && in.plan.Role() == swarm.NodeRoleManager {
		in.renewer.RenewSoon()
	}
	if wanted := wantedRole(s.Node, in.plan.Role()); wanted != in.plan.Role() {
		select {
		case in.plan.Roles <- wanted:
		default: // The role change has already been signaled.
		}
	}
}

// hasLog reports whether this node is a manager whose raft log exists on disk.
func (in *stateApplier) hasLog() bool {
	if in.peers.node.Raft == nil {
		return false
	}
	select {
	case <-in.peers.node.Raft.Ready():
		return true
	default:
		return false
	}
}

// wantedRole returns the role in which a node should run. A manager that is being demoted stays a manager
// until it has been removed from raft, which the node's Role field shows.
func wantedRole(n *api.Node, now swarm.NodeRole) swarm.NodeRole {
	if n.Spec.Role == swarm.NodeRoleManager {
		return swarm.NodeRoleManager
	}
	if now == swarm.NodeRoleManager && n.Role == swarm.NodeRoleManager {
		return now
	}
	return swarm.NodeRoleWorker
}
