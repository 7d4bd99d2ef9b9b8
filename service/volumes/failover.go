package volumes

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// failOver makes a copy the volume if its home has been lost for long enough, and reports whether it does.
// A new leader counts from its own beginning: after a power cut, the home may be the last host to boot.
func (p *planner) failOver(g Group) bool {
	home, s := g[0].Home, g.Settings()
	since, down := p.downSince(home)
	if n := p.node(home); !down || s.Manual || len(g.Users()) == 0 || n != nil && n.HostUp { // its containers go on
		return false
	}
	if p.stayingTask(g) != nil {
		return false
	}
	to := p.BestCopy(g)
	if to == "" || !p.suitable(g)(p.node(to)) || slices.ContainsFunc(g, func(u *Use) bool { return u.Operation != nil }) {
		return false
	}
	if p.whyStale(g, to) != "" {
		return false
	}
	if p.node(home) != nil && (!p.due(since, s.Failover) || !p.due(p.leading, min(s.Failover, copyRetry))) {
		return false
	}
	if !p.confirmFailover(g, to) {
		return false
	}
	p.FailOver(g, to, p.newID(), nil, p.now)
	return true
}

// confirmFailover reports whether a node really has the replicas that the record lists and can promote them, and
// no other node has better data.
func (p *planner) confirmFailover(g Group, to string) bool {
	confirmed := true
	for _, u := range g {
		facts, _ := p.ask("", u.Name, askAgain, "failover", u.versionKey())
		for _, nodeID := range slices.Sorted(maps.Keys(facts)) {
			if u.State == api.VolumeReady && nodeID != u.Home {
				p.reconcile(u, nodeID, facts[nodeID])
			}
		}
		f, answered := facts[to]
		confirmed = confirmed && answered && !f.Mounted && !u.Changed()
	}
	return confirmed
}

// MayUseReplicaAtHome reports whether a replica on the home itself may be better than the home's volumes. A
// restored record may name a former home, whose data has become a replica since.
func (g Group) MayUseReplicaAtHome() bool {
	return slices.ContainsFunc(g, func(u *Use) bool { return u.Lost != "" || len(u.Conflict) > 0 })
}

// whyStale returns why the replicas on a node may be too old to be promoted without a user; "" if they are not.
func (s *Survey) whyStale(g Group, nodeID string) string {
	if c, _ := g[0].CopyOn(nodeID); c.Frozen {
		return "replication stopped when the volume shrank"
	}
	newest := g.newestReplica()
	if g.CopiedAt(newest).Sub(g.CopiedAt(nodeID)) > g.Settings().CopyEvery+copyLostAfter {
		return fmt.Sprintf("node %s has a much newer volume replica (%s)", s.NodeName(newest), g.CopiedAt(newest).UTC().Format(timeFormat))
	}
	return ""
}

// newestReplica returns the node with the newest complete replicas, even if it is down; "" if there is none.
func (g Group) newestReplica() (nodeID string) {
	for _, c := range g[0].Copies {
		if g.CopiedAt(c.NodeID).After(g.CopiedAt(nodeID)) {
			nodeID = c.NodeID
		}
	}
	return nodeID
}

// onDisk returns a volume whose replica on a node cannot be promoted, because a disk is mounted on the volume's
// directory there; nil if there is none.
func (g Group) onDisk(nodeID string) *Use {
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.OnDisk {
			return u
		}
	}
	return nil
}

// stayingTask returns a task that is taken to serve on, with the data of a group, while its node is cut off;
// nil if there is none. A failover would discard what it writes.
func (s *Survey) stayingTask(g Group) *api.Task {
	for _, t := range g.tasks() {
		if t.NodeID == g[0].Home && s.view.StaysOnDownNode(t) {
			return t
		}
	}
	return nil
}

// BestCopy returns the node whose copies should take the place of a group's home: the newest among those
// that can be promoted where its services may run, or else among all. It is "" if no node that is up has complete ones.
func (s *Survey) BestCopy(g Group) (nodeID string) {
	suitable, fits := s.suitable(g), false
	for _, c := range g[0].Copies {
		at := g.CopiedAt(c.NodeID)
		if at.IsZero() || !s.Up(c.NodeID) || c.NodeID == g[0].Home && !g.MayUseReplicaAtHome() {
			continue
		}
		n := s.node(c.NodeID)
		ok := suitable(n) && n.Spec.Availability == swarm.NodeAvailabilityActive && g.onDisk(c.NodeID) == nil
		if nodeID == "" || ok && !fits || ok == fits && at.After(g.CopiedAt(nodeID)) {
			nodeID, fits = c.NodeID, ok
		}
	}
	return nodeID
}

// FailOver changes the volumes of a group so that the copies on a node take the place of their home. The
// new generation replaces the data in answers, which may be nil.
func (s *Survey) FailOver(g Group, nodeID, id string, answers api.VolumeAnswers, now time.Time) {
	from, at := g[0].Home, g.CopiedAt(nodeID)
	if op := g[0].Operation; op != nil && op.Phase == api.PhaseArriving {
		from = op.From // the present home has never had the data
	}
	until, what := now, "the failover from "+s.NodeName(from)
	if from == "" {
		what = "the failover"
	} else if since, down := s.downSince(from); down && !since.IsZero() {
		until, what = since, s.NodeName(from)+" was lost"
	}
	notice := fmt.Sprintf("a copy of %s, %s before %s", at.UTC().Format(timeFormat), max(until.Sub(at), 0).Round(time.Second), what)
	newest := g.newestReplica()
	passesOver := g.CopiedAt(newest).After(at)
	if passesOver && s.hasDataSafety(newest) && s.hasDataSafety(nodeID) { // release fffd74c overwrites it
		notice += fmt.Sprintf("; the newer volume replica on %s goes to the trash", s.NodeName(newest))
	}
	for _, u := range g {
		u.abandonArrival()
		u.Edit().Operation = &api.VolumeOperation{ID: id, Kind: api.OperationFailover, From: from, To: nodeID, Notice: notice}
		u.arrive(now, until, u.knownData(answers.Of(u.Name))...)
		// A restored record does not know how new the replica on a node that is down is.
		mayBeNewer := func(c api.VolumeCopy) bool { return u.Unverified && !c.At.IsZero() && !s.Up(c.NodeID) }
		// On the same line, the next transfer would overwrite writes that no other node may have.
		if passesOver || slices.ContainsFunc(u.Copies, mayBeNewer) {
			u.Operation.Data.Line = u.Operation.Data.ID
		}
	}
}

const timeFormat = "2006-01-02 15:04:05 MST"
