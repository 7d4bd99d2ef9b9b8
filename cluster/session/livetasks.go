package session

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A node whose engine hangs is DOWN, so that its tasks get replacements. Its containers usually keep running, and the
// node reports which of them do; see api.Node.LiveTasks.

// isBackend reports whether a task gets new connections. Unlike serves, it considers what the task's node has observed
// without its engine.
func isBackend(t *api.Task, v *store.View) bool {
	n, _ := v.Nodes.Get(t.NodeID)
	if n.HasLiveTask(t.ID) {
		return serves(t.ForNode())
	}
	return serves(t) && !n.ServesWithoutEngine()
}

// isLiveBackend reports whether a task gets new connections, and its node has seen it alive without the engine.
func isLiveBackend(t *api.Task, v *store.View) bool {
	n, _ := v.Nodes.Get(t.NodeID)
	return n.HasLiveTask(t.ID) && isBackend(t, v)
}

// liveTasksAfter returns the live tasks of a node that has sent a Hello. When the engine is back, tasks stay in the
// list until they have resumed, so that their traffic has no gap.
func liveTasksAfter(h *Hello, was *api.Node, v *store.View) (live []string) {
	if h.EngineError != "" || h.EngineSilent != "" {
		return h.LiveTasks
	}
	for _, id := range was.LiveTasks {
		if t, ok := v.Tasks.Get(id); ok && (t.MayResume() || isDownNode(was)) {
			live = append(live, id)
		}
	}
	return live
}

// setLiveTasks stores the live tasks in the next version of a node. The node's downtime begins anew when a task stops.
// Otherwise, restarting an engine that has hung for an hour would cause an immediate failover to an hour-old volume replica.
func setLiveTasks(was, next *api.Node, live []string) {
	next.LiveTasks = live
	hasStopped := func(id string) bool { return !next.HasLiveTask(id) }
	if next.Status.State == swarm.NodeStateDown && slices.ContainsFunc(was.LiveTasks, hasStopped) {
		next.DownSince = time.Now().UTC()
	}
}

// forgetLiveTasks removes the live tasks of a DOWN node that has stopped sending heartbeats.
func (p *heartbeatMonitor) forgetLiveTasks(ctx context.Context, nodeID string) error {
	if n, _ := p.store.View().Nodes.Get(nodeID); !n.ServesWithoutEngine() {
		return nil
	}
	err := p.store.Update(ctx, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(nodeID)
		if !n.ServesWithoutEngine() {
			return nil
		}
		next := api.Clone(n)
		setLiveTasks(n, next, nil)
		next.HostUp = p.hosts.DaemonDown(nodeID)
		return tx.Put(next)
	})
	if err != nil {
		return fmt.Errorf("stop the traffic to the tasks of node %s: %w", nodeID, err)
	}
	return nil
}
