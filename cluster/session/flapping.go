package session

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A node's outage begins when the node sends no heartbeats and gossip reports its host as unreachable. It
// ends with the next frame from the same daemon process. Outages are therefore also counted while a flapping
// node has the long heartbeat timeout and is not marked DOWN.

// outageMargin allows for a heartbeat that the leader read just after the start of the gossip probe that
// found the host unreachable. It is half the duration of such a probe.
const outageMargin = 250 * time.Millisecond

// isOut reports whether gossip has found the node's host unreachable, and the node has sent nothing since then.
func (s lastHeartbeat) isOut() bool {
	return !s.lost.IsZero() && !s.last.After(s.lost.Add(outageMargin))
}

// noteOutages records the READY nodes whose network outage has begun. If the leader suspects a problem with
// its own network, the outage is not counted against these nodes. The caller must hold p.mu.
func (p *heartbeatMonitor) noteOutages(ready map[string]lastHeartbeat, ownNetwork bool) {
	for id, s := range ready {
		switch {
		case ownNetwork:
			delete(p.out, id)
		case s.isOut() && s.grace == 0 && !p.blameless[id]:
			p.out[id] = true
		}
		if ownNetwork && s.isOut() {
			p.blameless[id] = true
		}
	}
}

// endOutage ends a node's network outage, if it has one, because the node has sent a frame. The caller must
// hold p.mu.
func (p *heartbeatMonitor) endOutage(nodeID string) {
	delete(p.blameless, nodeID)
	if p.out[nodeID] {
		delete(p.out, nodeID)
		p.returned = append(p.returned, nodeID)
		p.ready.Notify()
	}
}

// restarted records that a node's daemon has restarted. A restart or a reboot does not count as a network outage.
func (p *heartbeatMonitor) restarted(nodeID string, r timing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.out, nodeID)
	p.recordHeartbeatLocked(nodeID, r)
}

// storeOutages saves the nodes' finished network outages to the store, and clears outage records that have expired.
func (p *heartbeatMonitor) storeOutages(ctx context.Context, e evaluation) error {
	for _, id := range e.returned {
		if err := p.changeOutages(ctx, id, func(o api.Outages) api.Outages { return o.Add(time.Now()) }); err != nil {
			return err
		}
	}
	for _, id := range e.stable {
		if err := p.changeOutages(ctx, id, clearIfExpired); err != nil {
			return err
		}
	}
	return nil
}

func clearIfExpired(o api.Outages) api.Outages {
	if o.Expired(time.Now()) {
		return api.Outages{}
	}
	return o
}

func (p *heartbeatMonitor) changeOutages(ctx context.Context, nodeID string, change func(api.Outages) api.Outages) error {
	var was, is bool
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return nil
		}
		next := api.Clone(n)
		next.Outages = change(n.Outages)
		was, is = n.Outages.Flapping, next.Outages.Flapping
		return tx.Put(next)
	})
	switch {
	case err != nil:
		return fmt.Errorf("store the outages of node %s: %w", nodeID, err)
	case is && !was:
		p.log.Warn("node is flapping", zap.String("node", nodeID), zap.Duration("timeout", p.longTimeout()))
	case was && !is:
		p.log.Info("node is no longer flapping", zap.String("node", nodeID))
	}
	return nil
}
