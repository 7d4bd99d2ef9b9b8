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

	"shoal/cluster/ca"
	"shoal/cluster/gossip"
	"shoal/cluster/membership"
	"shoal/internal/api"
	"shoal/internal/secret"
	"shoal/task/images"
	"shoal/task/stay"
)

// intake passes the desired state from the managers to the parts of this node, in
// order.
type intake struct {
	plan    membership.Plan
	state   *atomic.Pointer[api.NodeState]
	peers   *peers
	renewer *ca.Renewer
	local   *local
	muter   *gossip.Muter
	images  *images.Source
	keeper  *stay.Keeper
	heard   chan struct{} // closed when the first state arrives
	once    sync.Once
	took    prometheus.Histogram
	log     *zap.Logger
}

// apply applies a new state: first the overlay network, then the mesh that uses it,
// then the tasks, so that a task that is to stop gets no new connections when it learns
// of that. After an error it still may.
func (in *intake) apply(ctx context.Context, s *api.NodeState) error {
	start := time.Now()
	defer func() { in.took.Observe(time.Since(start).Seconds()) }()
	in.keeper.Set(s) // first: it waits for resume, and prevents a later one
	in.state.Store(s)
	in.local.nodenet.SetState(s, in.plan.Record.Get().Epoch)
	if len(s.GossipKeys) > 0 {
		if err := in.peers.hosts.SetKeys(secret.RevealAllBytes(s.GossipKeys)); err != nil {
			in.log.Error("cannot use the managers' gossip keys", zap.Error(err))
		}
	}
	in.peers.hosts.Refresh()
	in.renewer.Set(s.Trust)
	in.local.floating.Set(s)
	served := in.serve(ctx, s)
	in.images.SetLimit(s.ImageLimit)
	in.local.worker.Set(s)
	in.once.Do(func() { close(in.heard) })
	in.note(s)
	return served
}

// resume applies the state that this node kept, while no manager answers.
func (in *intake) resume(ctx context.Context, s *api.NodeState) {
	in.state.Store(s)
	in.peers.hosts.Refresh()
	_ = in.serve(ctx, s) // it has logged the error, and the mesh retries
}

// serve passes a state to the parts that lead clients to tasks. It returns the mesh's error.
func (in *intake) serve(ctx context.Context, s *api.NodeState) error {
	// Errors at the end of the daemon are not reported: the next run starts with the
	// complete state.
	if err := in.local.net.Set(ctx, s); err != nil && ctx.Err() == nil {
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

// note saves the managers' addresses, and reports when the managers want this node in
// another role, or at another address.
func (in *intake) note(s *api.NodeState) {
	in.peers.managers.Update(s.Node, s.Peers)
	saved, managers := in.plan.Record.Get(), in.peers.managers.List()
	joined := saved.Joining && in.hasLog()
	if joined || !slices.Equal(saved.Managers, managers) {
		err := in.plan.Record.Change(func(id *membership.Identity) {
			id.Managers = managers
			id.Joining = id.Joining && !joined
		})
		if err != nil {
			in.log.Error("cannot save the managers' addresses; after a restart, this node may not find them", zap.Error(err))
		}
	}
	if u := s.Node.Underlay; u.Step == api.MoveNow && !saved.Underlay.On() {
		select {
		case in.plan.Moves <- membership.Move{NodeID: saved.NodeID, Underlay: s.Underlay, Addr: u.Addr}:
		default: // already reported
		}
	}
	if wanted := wantedRole(s.Node, in.plan.Role()); wanted != in.plan.Role() {
		select {
		case in.plan.Roles <- wanted:
		default: // already reported
		}
	}
}

// hasLog reports whether a manager's log is on disk.
func (in *intake) hasLog() bool {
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

// wantedRole returns the role in which a node should run. A manager that is to be
// demoted stays one until raft has removed it, which its Role shows.
func wantedRole(n *api.Node, now swarm.NodeRole) swarm.NodeRole {
	if n.Spec.Role == swarm.NodeRoleManager {
		return swarm.NodeRoleManager
	}
	if now == swarm.NodeRoleManager && n.Role == swarm.NodeRoleManager {
		return now
	}
	return swarm.NodeRoleWorker
}
