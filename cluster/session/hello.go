package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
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
	changed, holder, owner := false, "", ""
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return fmt.Errorf("node %s is not a member of this cluster", nodeID)
		}
		if since := time.Since(n.DownSince); n.Status.Message == api.NodeLeft && since >= 0 && since < leavingTime {
			return errors.New("it is leaving the swarm")
		}
		next := api.Clone(n)
		if h.Description.Hostname != "" {
			next.Description = h.Description
		}
		next.Description.TLSInfo = h.Description.TLSInfo // valid even if the rest is empty because the engine is gone
		next.SetStatus(status, time.Now())
		next.NoEngine = status.Message != ""
		next.Addr, next.DataPath, next.Networkless = h.Addr, h.DataPath, h.Networkless
		next.Ranges, next.Features = h.Ranges, h.Features
		if owner = secondOwner(&tx.View, n, h.Second); owner == "" {
			next.Second = h.Second
		}
		next.HostAddrs, next.HeldAddrs = h.HostAddrs, h.HeldAddrs
		if holder = keyHolder(&tx.View, n, h.WireGuard); holder == "" {
			next.SetWireGuard(h.WireGuard, time.Now())
		}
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
	if holder != "" {
		p.log.Warn("a node reports the WireGuard key of another as its own; it keeps those that it had", zap.String("node", nodeID), zap.String("other", holder))
	}
	if owner != "" {
		p.log.Warn("a node reports the address of another as its own; it keeps the one that it had", zap.String("node", nodeID), zap.String("other", owner), zap.Stringer("address", h.Second.DataPath))
	}
	if changed {
		p.log.Info("node reported", zap.String("node", nodeID), zap.String("state", string(status.State)), zap.String("message", status.Message))
	}
	return nil
}

// keyHolder returns another node of the WireGuard network that has one of the keys that n reports, and whose packets
// would not arrive any more; "" if there is none.
func keyHolder(v *store.View, n *api.Node, reported api.WireGuard) string {
	if !n.Underlay.Addr.IsValid() || reported == n.WireGuard {
		return ""
	}
	keys := reported.All()
	for o := range v.Nodes.All() {
		if o.ID != n.ID && slices.ContainsFunc(o.WireGuard.All(), func(k string) bool { return slices.Contains(keys, k) }) {
			return o.ID
		}
	}
	return ""
}

// secondOwner returns another READY node whose tunnels end where n says that its own over IPv6 do, and
// whose packets would not arrive any more; "" if there is none.
func secondOwner(v *store.View, n *api.Node, reported api.Second) string {
	if !reported.DataPath.IsValid() || reported.DataPath == n.Second.DataPath {
		return ""
	}
	for o := range v.Nodes.All() {
		if o.ID != n.ID && o.Status.State == swarm.NodeStateReady && o.Addrs().DataPath6() == reported.DataPath {
			return o.ID
		}
	}
	return ""
}

func host(addr string) string {
	h, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return h
}
