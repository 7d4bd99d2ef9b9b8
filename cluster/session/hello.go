package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// leavingTime is how long a node may still have a session after announcing that it is leaving the cluster. A
// node that sends a Hello later than that crashed before it finished leaving, and becomes a member again.
const leavingTime = 10 * time.Second

// hello stores a node's description and marks the node READY, or DOWN if its Docker Engine is unavailable.
func (p *heartbeatMonitor) hello(ctx context.Context, nodeID string, r timing, h *Hello) error {
	status := swarm.NodeStatus{State: swarm.NodeStateReady, Message: h.EngineSilent, Addr: host(h.Addr)}
	if h.EngineError != "" {
		status.State, status.Message = swarm.NodeStateDown, h.EngineError
	}
	p.recordHeartbeat(nodeID, r)
	changed, conflict := false, ""
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return fmt.Errorf("node %s is not a member of this cluster", nodeID)
		}
		// Use UpdatedAt rather than DownSince, because a node whose Docker Engine is unavailable is already
		// DOWN before it leaves.
		if since := time.Since(n.UpdatedAt); n.HasLeft() && since >= 0 && since < leavingTime {
			return errors.New("the node is leaving the swarm")
		}
		next := api.Clone(n)
		if h.Description.Hostname != "" {
			next.Description = h.Description
		}
		// TLSInfo is valid even if the rest of the description is empty because Docker Engine is unavailable.
		next.Description.TLSInfo = h.Description.TLSInfo
		setMachine(&tx.View, n, next, h)
		next.SetStatus(status, time.Now())
		next.SetReason(api.ReasonNoEngine)
		next.NoEngine = status.Message != ""
		if becomesReady(n, next, h) {
			next.ReadySince = time.Now().UTC()
		}
		setLiveTasks(n, next, liveTasksAfter(h, n, &tx.View))
		next.Addr, next.Networkless, next.Ranges, next.Features = h.Addr, h.Networkless, h.Ranges, h.Features
		next.NetworklessCode = h.NetworklessCode
		next.HostAddrs, next.HeldAddrs = h.HostAddrs, h.HeldAddrs
		next.WrittenFiles = h.WrittenFiles
		next.HungMounts = h.HungMounts
		reported := api.Tunnels{DataPath: h.DataPath, Second: h.Second, WireGuard: h.WireGuard}
		conflict = setTunnels(next, reported, p.conflicts.others(&tx.View, nodeID), time.Now())
		if c := tx.Cluster(); c != nil && n.Underlay.Addr.IsValid() {
			next.Underlay.Endpoints = c.Underlay.UsableEndpoints(h.Endpoints)
		}
		if changed = !reflect.DeepEqual(n, next); !changed {
			return nil
		}
		return tx.Put(next)
	})
	if err != nil {
		return fmt.Errorf("mark node %s as %s: %w", nodeID, status.State, err)
	}
	p.recordHeartbeat(nodeID, r) // Record a heartbeat again, because no frames from the node were read during the store write.
	if !changed {
		return nil
	}
	// Update the index immediately, because another node's Hello may arrive before the store's change feed is read.
	p.conflicts.index(nodeID)
	p.log.Info("node reported its status", zap.String("node", nodeID), zap.String("state", string(status.State)), zap.String("message", status.Message))
	if conflict != "" {
		p.conflicts.logConflict(nodeID, conflict)
	}
	return nil
}

// becomesReady reports whether a Hello lets a node start tasks after an interruption. A host can restart before the leader
// notices that it was gone.
func becomesReady(was, next *api.Node, h *Hello) bool {
	canStartTasks := func(n *api.Node) bool { return n.Status.State == swarm.NodeStateReady && !n.NoEngine }
	hasRestarted := h.isFirst || was.Machine.Boot != next.Machine.Boot
	return canStartTasks(next) && (!canStartTasks(was) || hasRestarted || was.ReadySince.IsZero())
}

func host(addr string) string {
	h, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return h
}
