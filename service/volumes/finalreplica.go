package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// A home node that stops in order marks its last transfer as final, and starts no writer until it has reported to the
// leader again. The mark stays on the replica until the next transfer, so it is outdated if the home node returns and is
// then lost before that transfer. Every return changes Node.ReadySince before the node starts a writer. So a mark counts
// only if a transfer has completed under the present value: that transfer has cleared all earlier marks.

// readySince returns the ReadySince of a node, or the zero time if the node was removed.
func (nv NodeView) readySince(id string) time.Time {
	if n := nv.get(id); n != nil {
		return n.ReadySince
	}
	return time.Time{}
}

// needsTransferAfterReturn reports whether a replica is due because its home node has returned since the last transfer.
// After one failed attempt, the usual backoff applies.
func (p *planner) needsTransferAfterReturn(g Group, c api.VolumeCopy) bool {
	ready := p.Nodes.readySince(g[0].Home)
	if c.HomeReadySince.Equal(ready) {
		return false
	}
	return c.Problem == "" || c.TriedAt.Before(ready) && !ready.After(p.now)
}

// homeHasReturned reports whether the plan begins a failover away from a node that has returned in a later state.
func (p *planner) homeHasReturned(later *store.View, u *Use) bool {
	op := u.Operation
	if op == nil || op.Kind != api.OperationFailover || u.stored == nil || u.stored.Operation != nil {
		return false
	}
	return !NodeView{view: later}.readySince(op.From).Equal(p.Nodes.readySince(op.From))
}

// mayBeFinal reports whether a final mark on a volume's replica would come from the stop with which the home node went down.
func (fr FailoverRules) mayBeFinal(u *Use, c api.VolumeCopy) bool {
	if _, down := fr.nodes.downSince(u.Home); !down || u.Unverified || c.Unwanted || c.At.IsZero() {
		return false
	}
	home := fr.nodes.get(u.Home)
	if home == nil {
		return c.Final // The node's ReadySince is gone, so only what was established before its removal counts.
	}
	return !home.ReadySince.IsZero() && c.HomeReadySince.Equal(home.ReadySince)
}

// HasAllWrites reports whether the group's home node has stopped in order, and has sent all its writes to a node.
func (fr FailoverRules) HasAllWrites(g Group, nodeID string) bool {
	return !slices.ContainsFunc(g, func(u *Use) bool {
		c, _ := u.CopyOn(nodeID)
		return !c.Final || !fr.mayBeFinal(u, c)
	})
}

// learnLastTransfers asks the nodes of a group's volume replicas what they have received. A home node that is down may
// have sent more than it could report, for example its last writes at a shutdown.
func (p *planner) learnLastTransfers(g Group) {
	_, down := p.Nodes.downSince(g[0].Home)
	for _, c := range g[0].Copies {
		if down && p.Nodes.Up(c.NodeID) && !g.CopiedAt(c.NodeID).IsZero() {
			p.learnLastTransfer(g, c.NodeID)
		}
	}
	for _, u := range g {
		for _, c := range u.Copies {
			if c.Final && !p.Failover.mayBeFinal(u, c) {
				u.editCopy(c.NodeID).Final = false
			}
		}
	}
}

func (p *planner) learnLastTransfer(g Group, nodeID string) {
	replicas := map[string]*api.ReplicaFacts{}
	for _, u := range g {
		facts, _ := p.ask(nodeID, u.Name, askAgain, "last transfer", u.versionKey())
		if f, answered := facts[nodeID]; answered {
			replicas[u.Name] = f.Replica
		}
	}
	if len(replicas) == len(g) {
		p.Failover.RecordLastTransfer(g, nodeID, replicas, p.now)
	}
}

// RecordLastTransfer corrects the record of the group's volume replicas on a node before a failover. replicas has what
// that node has reported, by volume name.
func (fr FailoverRules) RecordLastTransfer(g Group, nodeID string, replicas map[string]*api.ReplicaFacts, now time.Time) {
	for _, u := range g {
		fr.recordFinal(u, nodeID, replicas[u.Name])
	}
	// The record misses the last transfer of an orderly stop, and up to one report of continuous replication.
	first := replicas[g[0].Name]
	mayBeNewer := first != nil && (first.Final || g.Settings().HA) && !g.CopiedAt(nodeID).IsZero()
	if !mayBeNewer || !first.At.After(g.CopiedAt(nodeID)) || first.At.After(now) {
		return
	}
	for _, u := range g {
		u.editCopy(nodeID).At = first.At.UTC()
	}
}

func (fr FailoverRules) recordFinal(u *Use, nodeID string, r *api.ReplicaFacts) {
	c, listed := u.CopyOn(nodeID)
	if !listed {
		return
	}
	isFinal := r != nil && r.Final && r.Complete && r.Data.ID == u.Data.ID && fr.mayBeFinal(u, c)
	if c.Final != isFinal {
		u.editCopy(nodeID).Final = isFinal
	}
	if isFinal && c.Superseded { // The last round has brought the restored data.
		u.editCopy(nodeID).Superseded = false
	}
}
