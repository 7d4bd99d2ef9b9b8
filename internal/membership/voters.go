package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// caughtUp is how many raft log entries a new manager may lag behind and still become a voter. That many
	// entries may be in flight at any time.
	caughtUp = 100
	// progressEvery is how often the leader asks a new manager how much of the raft log it has applied.
	progressEvery = 100 * time.Millisecond
	// changeTimeout is the timeout for one change of raft's membership.
	changeTimeout = 10 * time.Second
)

// reconcileVoters keeps raft's list of servers in sync with the cluster's managers, making one membership change at a time.
func (m *Manager) reconcileVoters(ctx context.Context) error {
	return m.cfg.Store.RunOnChange(ctx, func() (again time.Duration) {
		more, err := m.step(ctx)
		if err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("cannot change raft's membership; retrying", zap.Error(err))
			return time.Second
		}
		if more {
			return progressEvery
		}
		return 0
	}, api.KindNode)
}

// step makes the next change to raft's membership. The result more reports whether another change may be needed.
func (m *Manager) step(ctx context.Context) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	raft := m.cfg.Raft
	stats := raft.Stats()
	view := m.cfg.Store.View()
	if view.Cluster() == nil {
		return true, nil // The cluster is new, and this node is not in the store yet.
	}
	learning := false
	var members []cluster.Member
	for n := range view.Nodes.All() {
		mem := cluster.Member{NodeID: n.ID, Manager: n.Role == swarm.NodeRoleManager && n.Spec.Role == swarm.NodeRoleManager}
		for _, s := range stats.Servers {
			if s.NodeID == n.ID && !s.Voter {
				learning = true
				applied, err := m.progress(ctx, n)
				mem.CaughtUp = err == nil && applied+caughtUp >= stats.CommitIndex && m.hasContent(ctx, n.ID)
			}
		}
		members = append(members, mem)
	}
	switch s := cluster.NextStep(m.Self, stats.Servers, members); {
	case s.Remove != "":
		if m.needsContentOf(ctx, view, s.Remove) {
			return false, fmt.Errorf("node %s has project files that this manager has not downloaded yet", s.Remove)
		}
		m.cfg.Log.Info("raft: removing a server", zap.String("node", s.Remove))
		if err := raft.RemoveServer(ctx, s.Remove); err != nil {
			return false, err
		}
		return true, nil
	case s.Promote != "":
		m.cfg.Log.Info("raft: new manager has caught up, making it a voter", zap.String("node", s.Promote))
		return true, raft.AddVoter(ctx, s.Promote)
	case s.Add != "":
		m.cfg.Log.Info("raft: new manager starts as a non-voter", zap.String("node", s.Add))
		return true, raft.AddNonvoter(ctx, s.Add)
	case s.TransferLeadership:
		m.cfg.Log.Info("raft: this leader is to be removed, transferring leadership")
		return true, raft.TransferLeadership(ctx, "")
	}
	demoted, err := m.finishDemotions(ctx, stats.Servers)
	return learning || demoted, err
}

// hasContent reports whether a new manager has downloaded the project files. They are not in the Raft log, and every
// quorum must include a manager that has them.
func (m *Manager) hasContent(ctx context.Context, nodeID string) bool {
	if m.cfg.IsBehind == nil {
		return true
	}
	isBehind, err := m.cfg.IsBehind(ctx, nodeID, m.Self)
	return err == nil && !isBehind
}

// needsContentOf reports whether a manager that is to be removed still has project files that this manager does not have.
// A manager that does not answer cannot send them either.
func (m *Manager) needsContentOf(ctx context.Context, v *store.View, nodeID string) bool {
	n, ok := v.Nodes.Get(nodeID)
	if m.cfg.IsBehind == nil || !ok || n.Status.State == swarm.NodeStateDown {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout/2)
	defer cancel()
	isBehind, err := m.cfg.IsBehind(ctx, m.Self, nodeID)
	return err == nil && isBehind
}

// finishDemotions changes the role of demoted managers to worker once they have been removed from raft.
func (m *Manager) finishDemotions(ctx context.Context, servers []cluster.Server) (bool, error) {
	inRaft := map[string]bool{}
	for _, s := range servers {
		inRaft[s.NodeID] = true
	}
	changed := false
	err := m.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		var free []*api.Node
		for n := range tx.Nodes.All() {
			if n.Role == swarm.NodeRoleManager && n.Spec.Role == swarm.NodeRoleWorker && !inRaft[n.ID] {
				free = append(free, n)
			}
		}
		changed = len(free) > 0
		for _, n := range free {
			n = api.Clone(n)
			n.Role = swarm.NodeRoleWorker
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
	return changed, err
}
