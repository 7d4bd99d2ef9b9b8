package clusterapi

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/nodedata"
)

const (
	// reconnectTime is how long nodes may take to reconnect after a leader change or a network partition
	// before any node is removed automatically. The delay is needed because a node that returns while there
	// is no leader is still marked DOWN.
	reconnectTime = time.Minute
	// removeAgain is the delay before the leader rechecks a node that is due for automatic removal but was
	// not removed.
	removeAgain = 10 * time.Second
)

// RemovalTime returns when a node is due for automatic removal according to its api.RemoveAfterLabel. It
// returns zero if the node is not DOWN or does not have that label. A node that joined but never reported its
// status counts as DOWN since it joined.
func RemovalTime(n *api.Node) time.Time {
	switch after := n.RemoveAfter(); {
	case after == 0 || n.Status.State == swarm.NodeStateReady || n.ServesWithoutEngine():
		return time.Time{}
	case n.DownSince.IsZero():
		return n.UpdatedAt.Add(max(after, reconnectTime))
	default:
		return n.DownSince.Add(after)
	}
}

// WhyKept returns the reason why a node must not be removed automatically, or "" if the node can be removed.
func WhyKept(v *store.View, n *api.Node) string {
	if n.Spec.Role == swarm.NodeRoleManager || n.Role == swarm.NodeRoleManager {
		return "the node is a manager"
	}
	if n.Rebooting {
		return "the node is being rebooted"
	}
	for u := range v.Volumes.All() {
		if u.Home == n.ID {
			return "the node is the home node (primary) of volume " + u.Name
		}
	}
	for _, held := range nodedata.Stored(v, n) {
		if held.IsLastCopy {
			return "the node has the last copy of " + held.Description
		}
	}
	for t := range v.Tasks.By(store.ByNode, n.ID) {
		s, _ := v.Services.Get(t.ServiceID)
		if r, _ := v.Revisions.Get(t.Revision); api.StaysOnDownNode(t, s, r, n) {
			return "task " + api.SlotName(s.Spec.Name, t) + " stays on the node while it is down (label " + api.StayLabel + ")"
		}
	}
	return ""
}

// NodeRemover removes nodes that have been DOWN for longer than their api.RemoveAfterLabel allows. The time
// when a node went down is stored in the node object, so a new leader continues the countdown.
type NodeRemover struct {
	Control *control.Control
	// Partitioned reports whether so many nodes have stopped responding that the likely cause is the leader's
	// own network connection.
	Partitioned func() bool
}

// Run removes nodes that have been DOWN for too long, until ctx is canceled. It runs only on the leader.
func (r NodeRemover) Run(ctx context.Context) error {
	c := r.Control
	reachable := c.Now()        // the time since which nodes have been able to connect to this leader
	kept := map[string]string{} // the last logged reason for not removing each node, by node ID
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		now, logged := c.Now(), kept
		kept = map[string]string{}
		if r.Partitioned() {
			reachable = now
		}
		for n := range c.View().Nodes.All() {
			due := RemovalTime(n)
			if due.IsZero() {
				continue
			}
			wait := max(due.Sub(now), reachable.Add(min(n.RemoveAfter(), reconnectTime)).Sub(now))
			if wait <= 0 {
				wait = removeAgain
				kept[n.ID] = r.remove(ctx, n, logged[n.ID])
			}
			if again == 0 || wait < again {
				again = wait
			}
		}
		// Check at least this often, to notice a network partition that ends before a node is due for removal.
		return min(again, removeAgain)
	}, api.KindNode)
}

// remove removes a node, unless the node object has changed or there is a reason to keep the node. It returns
// that reason, and logs it if it differs from the reason that was logged last.
func (r NodeRemover) remove(ctx context.Context, n *api.Node, logged string) (why string) {
	c, changed := r.Control, false
	log := c.Log.With(zap.String("node", n.ID), zap.String("hostname", n.Description.Hostname), zap.Duration("remove-after", n.RemoveAfter()))
	err := c.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Nodes.Get(n.ID)
		if changed = !ok || now.Version != n.Version; changed {
			return nil
		}
		if why = WhyKept(&tx.View, n); why != "" {
			return nil
		}
		return tx.Delete(api.KindNode, n.ID)
	})
	switch {
	case changed || ctx.Err() != nil:
	case err != nil:
		log.Warn("cannot remove a node that is down; retrying", zap.Error(err))
	case why == "":
		log.Info("node removed because it has been down for too long")
	case why != logged:
		log.Warn(`node has been down for too long but cannot be removed automatically; remove it with "node rm"`, zap.String("reason", why))
	}
	return why
}
