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

	"shoal/cluster/store"
	"shoal/internal/api"
)

// leavingTime is how long a node may still have a session after it has said that it leaves. One
// that sends a Hello later has crashed before it left, and is a member again.
const leavingTime = 10 * time.Second

// hello stores a node's description, and that it is READY, or DOWN if its engine is
// gone.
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
		// Not DownSince: a node without an engine is DOWN before it leaves.
		if since := time.Since(n.UpdatedAt); n.Status.Message == api.NodeLeft && since >= 0 && since < leavingTime {
			return errors.New("it is leaving the swarm")
		}
		next := api.Clone(n)
		if h.Description.Hostname != "" {
			next.Description = h.Description
		}
		next.Description.TLSInfo = h.Description.TLSInfo // valid even if the rest is empty because the engine is gone
		next.SetStatus(status, time.Now())
		next.NoEngine = status.Message != ""
		next.Addr, next.Networkless, next.Ranges, next.Features = h.Addr, h.Networkless, h.Ranges, h.Features
		next.HostAddrs, next.HeldAddrs = h.HostAddrs, h.HeldAddrs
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
		return fmt.Errorf("note that node %s is %s: %w", nodeID, status.State, err)
	}
	p.recordHeartbeat(nodeID, r) // no frame of the node was read during the write
	if !changed {
		return nil
	}
	p.conflicts.index(nodeID) // at once: the next Hello of another node may come before the feed is read
	p.log.Info("node reported", zap.String("node", nodeID), zap.String("state", string(status.State)), zap.String("message", status.Message))
	if conflict != "" {
		p.conflicts.logConflict(nodeID, conflict)
	}
	return nil
}

func host(addr string) string {
	h, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return h
}
