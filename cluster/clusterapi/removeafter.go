package clusterapi

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

const (
	// reconnectTime is how long nodes get to connect to a new leader, or after a partition, before any is removed:
	// without a leader, a node that has returned stays DOWN.
	reconnectTime = time.Minute
	// removeAgain is the pause before an overdue node that was not removed is checked again.
	removeAgain = 10 * time.Second
)

// RemovalTime returns when a node is due for removal by api.RemoveAfterLabel; zero if it is not DOWN, or has no such
// label. A node that joined and never reported counts as DOWN since then.
func RemovalTime(n *api.Node) time.Time {
	switch after := n.RemoveAfter(); {
	case after == 0 || n.Status.State == swarm.NodeStateReady:
		return time.Time{}
	case n.DownSince.IsZero():
		return n.UpdatedAt.Add(max(after, reconnectTime))
	default:
		return n.DownSince.Add(after)
	}
}

// WhyKept says why a node is not removed automatically; "" if nothing keeps it.
func WhyKept(v *store.View, n *api.Node) string {
	if n.Spec.Role == swarm.NodeRoleManager || n.Role == swarm.NodeRoleManager {
		return "it is a manager"
	}
	for u := range v.Volumes.All() {
		if u.Home == n.ID {
			return "it is the home of volume " + u.Name
		}
	}
	for t := range v.Tasks.By(store.ByNode, n.ID) {
		s, _ := v.Services.Get(t.ServiceID)
		if r, _ := v.Revisions.Get(t.Revision); api.StaysOnDownNode(t, s, r, n) {
			return "task " + api.SlotName(s.Spec.Name, t) + " stays there (" + api.StayLabel + ")"
		}
	}
	return ""
}

// NodeRemover removes nodes that have been DOWN for longer than their api.RemoveAfterLabel allows. The times are in the
// nodes' objects, so a new leader continues.
type NodeRemover struct {
	Control *control.Control
	// Partitioned reports whether so many nodes are silent that the leader's own network is the likely cause.
	Partitioned func() bool
}

// Run removes nodes until ctx ends. It runs only on the leader.
func (r NodeRemover) Run(ctx context.Context) error {
	c := r.Control
	reachable := c.Now()        // since when nodes can connect to this leader
	kept := map[string]string{} // the reasons that were logged, by node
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
		return min(again, removeAgain) // to notice a partition that ends before a node is due
	}, api.KindNode)
}

// remove removes a node unless it has changed or something keeps it. It returns what does, and logs that if it is news.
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
		log.Info("node removed, as it has been down for too long")
	case why != logged:
		log.Warn(`node is down for too long, and is not removed; "node rm" removes it`, zap.String("reason", why))
	}
	return why
}
