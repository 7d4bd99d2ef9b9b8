package volumes

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// FailoverRules decides when a volume replica may replace a lost home node, and which replica.
type FailoverRules struct {
	view  *store.View
	nodes NodeView
}

// failOver promotes a volume replica if the group's home node has been down for long enough, and reports
// whether it started a failover. A new leader also waits for a while after its own election, because after a
// power outage the home node may be the last host to boot.
func (p *planner) failOver(g Group) bool {
	p.learnLastTransfers(g)
	home, s := g[0].Home, g.Settings()
	since, down := p.Nodes.downSince(home)
	if !down {
		return false
	}
	// The home node may return before the lease expires, and then nothing is lost.
	if s.HA && g.holdsLease(home) {
		return false
	}
	// A node is only paused while its tasks and volumes move away, so it has not been told to reboot yet.
	if p.Nodes.isRebooting(home) && (!s.HA || p.Nodes.get(home).Spec.Availability != swarm.NodeAvailabilityPause) {
		return false
	}
	to := p.Failover.BestCopy(g)
	if to == "" || p.Failover.whyNotAutomatic(g, to) != "" || slices.ContainsFunc(g, func(u *Use) bool { return u.Operation != nil }) {
		return false
	}
	if !p.hasLastRoundEnded(g, to) {
		return false
	}
	delay := p.Failover.failoverDelay(g, to)
	if p.Nodes.get(home) != nil && (!p.due(since, delay) || !p.due(p.leading, min(delay, copyRetry))) {
		return false
	}
	if removed := g[0].HomeRemovedAt; p.Nodes.get(home) == nil && !removed.IsZero() && !p.due(removed, delay) {
		return false
	}
	if !p.confirmHostPaths(g, to) {
		return false
	}
	if !p.confirmFailover(g, to) {
		return false
	}
	p.Failover.Begin(g, to, p.newID(), nil, p.now)
	return true
}

// whyNotAutomatic says why only a user can start the failover of a group to a node. It returns "" if the failover is automatic.
func (fr FailoverRules) whyNotAutomatic(g Group, to string) string {
	const prefix = "there is no automatic failover, because "
	if t := fr.stayingTask(g); t != nil {
		return fmt.Sprintf("%s%s has the label %s and may still be serving", prefix, taskName(fr.view, t), api.StayLabel)
	}
	if why := g.WhyNoFailover(); why != "" {
		return why
	}
	if why := fr.whyStale(g, to); why != "" {
		return prefix + why
	}
	switch settings := g.Settings(); {
	case settings.Manual:
		return prefix + "the label " + api.FailoverLabel + " is manual"
	case len(g.Users()) == 0:
		return prefix + "no service uses the volume"
	case !fr.nodes.suitable(g)(fr.nodes.get(to)):
		return prefix + "the volume's services cannot run on " + fr.nodes.Name(to)
	case fr.mayRunWithoutDaemon(g, to):
		return prefix + "only the daemon of the home node is down"
	case fr.mayLoseWrites(g, to) || fr.HasAllWrites(g, to):
		return ""
	case settings.HA:
		return prefix + fr.whyNotFast(g, to)
	}
	return prefix + "the node may have writes that it has not replicated"
}

// mayRunWithoutDaemon reports whether the host of the home node is up, and its containers may still write the group's volumes.
func (fr FailoverRules) mayRunWithoutDaemon(g Group, to string) bool {
	home := fr.nodes.get(g[0].Home)
	return home != nil && home.HostUp && !fr.failsOverFast(g, to) && !fr.HasAllWrites(g, to)
}

// confirmFailover reports whether the target node really has the replicas that the stored volumes list,
// whether it can promote them, and whether no other node has better data.
func (p *planner) confirmFailover(g Group, to string) bool {
	confirmed := true
	replicas := map[string]*api.ReplicaFacts{}
	for _, u := range g {
		facts, _ := p.ask("", u.Name, askAgain, "failover", u.versionKey())
		for _, nodeID := range slices.Sorted(maps.Keys(facts)) {
			if u.State == api.VolumeReady && nodeID != u.Home {
				p.reconcile(u, nodeID, facts[nodeID])
			}
		}
		f, answered := facts[to]
		confirmed = confirmed && answered && !f.Mounted && !u.Changed()
		replicas[u.Name] = f.Replica
	}
	if !confirmed {
		return false
	}
	p.Failover.RecordLastTransfer(g, to, replicas, p.now)
	return p.Failover.whyNotAutomatic(g, to) == ""
}

// MayUseReplicaAtHome reports whether a replica on the home node itself may be better than the volumes on
// that node. After a cluster restore, the record may name a former home node, whose data has since become a
// replica.
func (g Group) MayUseReplicaAtHome() bool {
	return slices.ContainsFunc(g, func(u *Use) bool { return u.Lost != "" || len(u.Conflict) > 0 })
}

// whyStale returns the reason why the volume replicas on a node may be too old for an automatic failover. It
// returns "" if they are recent enough.
func (fr FailoverRules) whyStale(g Group, nodeID string) string {
	if g.IsSuperseded(nodeID) {
		return "the volume replica still has the data from before the volume was restored or replaced"
	}
	if fr.HasAllWrites(g, nodeID) {
		return ""
	}
	if c, _ := g[0].CopyOn(nodeID); c.Frozen {
		return "replication stopped when the volume shrank"
	}
	newest := g.newestReplica()
	if g.CopiedAt(newest).Sub(g.CopiedAt(nodeID)) > g.Settings().CopyEvery+copyLostAfter {
		return fmt.Sprintf("node %s has a much newer volume replica (%s)", fr.nodes.Name(newest), g.CopiedAt(newest).UTC().Format(timeFormat))
	}
	return ""
}

// newestReplica returns the node with the newest complete replicas of the group, even if that node is down.
// It returns "" if no node has complete replicas.
func (g Group) newestReplica() (nodeID string) {
	for _, c := range g[0].Copies {
		if g.CopiedAt(c.NodeID).After(g.CopiedAt(nodeID)) {
			nodeID = c.NodeID
		}
	}
	return nodeID
}

// onDisk returns a volume whose replica on the given node cannot be promoted, because a disk is mounted on
// the volume's directory on that node. It returns nil if there is no such volume.
func (g Group) onDisk(nodeID string) *Use {
	for _, u := range g {
		if c, _ := u.CopyOn(nodeID); c.OnDisk {
			return u
		}
	}
	return nil
}

// stayingTask returns a task that is assumed to keep serving with the group's data while its node is cut off
// from the cluster, or that runs without its engine, or nil. A failover would discard the data that this task writes.
func (fr FailoverRules) stayingTask(g Group) *api.Task {
	for _, t := range g.tasks() {
		if t.NodeID == g[0].Home && (fr.view.StaysOnDownNode(t) || fr.nodes.get(t.NodeID).HasLiveTask(t.ID)) {
			return t
		}
	}
	return nil
}

// BestCopy returns the node whose replicas should be promoted in a failover of the group. It prefers nodes
// where the replicas can be promoted and the services may run, and then the newest replicas. It returns "" if
// no node that is up has complete replicas.
func (fr FailoverRules) BestCopy(g Group) (nodeID string) {
	suitable, fits := fr.nodes.suitable(g), false
	for _, c := range g[0].Copies {
		at := g.CopiedAt(c.NodeID)
		if at.IsZero() || !fr.nodes.Up(c.NodeID) || c.NodeID == g[0].Home && !g.MayUseReplicaAtHome() {
			continue
		}
		n := fr.nodes.get(c.NodeID)
		ok := suitable(n) && n.Spec.Availability == swarm.NodeAvailabilityActive && g.onDisk(c.NodeID) == nil
		if nodeID == "" || ok && !fits || ok == fits && fr.hasMoreWrites(g, c.NodeID, nodeID) {
			nodeID, fits = c.NodeID, ok
		}
	}
	return nodeID
}

// hasMoreWrites reports whether the group's replicas on a node are newer than those on another node.
func (fr FailoverRules) hasMoreWrites(g Group, nodeID, otherID string) bool {
	if fr.HasAllWrites(g, otherID) {
		return false
	}
	return fr.HasAllWrites(g, nodeID) || g.CopiedAt(nodeID).After(g.CopiedAt(otherID))
}

// Begin starts a failover that promotes the group's replicas on a node to replace the home node. The new
// data generation supersedes the data that the nodes reported in answers, which may be nil.
func (fr FailoverRules) Begin(g Group, nodeID, id string, answers api.VolumeAnswers, now time.Time) {
	from, at := g[0].Home, g.CopiedAt(nodeID)
	if op := g[0].Operation; op != nil && op.Phase == api.PhaseArriving {
		from = op.From // the data never arrived on the current home node
	}
	until, what := now, "the failover from "+fr.nodes.Name(from)
	if fr.nodes.get(from) == nil {
		what = "the failover"
	} else if since, down := fr.nodes.downSince(from); down && !since.IsZero() {
		until, what = since, fr.nodes.Name(from)+" was lost"
	}
	notice := fmt.Sprintf("a copy of %s, %s before %s", at.UTC().Format(timeFormat), max(until.Sub(at), 0).Round(time.Second), what)
	if fr.HasAllWrites(g, nodeID) {
		notice = fmt.Sprintf("a copy of %s, with all writes until its home node stopped", at.UTC().Format(timeFormat))
	}
	newest := g.newestReplica()
	passesOver := fr.hasMoreWrites(g, newest, nodeID)
	if passesOver {
		notice += fmt.Sprintf("; the newer volume replica on %s goes to the trash", fr.nodes.Name(newest))
	}
	for _, u := range g {
		u.abandonArrival()
		u.Edit().Operation = &api.VolumeOperation{ID: id, Kind: api.OperationFailover, From: from, To: nodeID, Notice: notice}
		u.arrive(now, until, u.knownData(answers.Of(u.Name))...)
		// After a cluster restore, the record does not show how recent the replica on a node that is down is.
		mayBeNewer := func(c api.VolumeCopy) bool { return u.Unverified && !c.At.IsZero() && !fr.nodes.Up(c.NodeID) }
		// Start a new line of data history. Otherwise the next transfer would overwrite the newer replica,
		// which may have writes that no other node has.
		if passesOver || slices.ContainsFunc(u.Copies, mayBeNewer) {
			u.Operation.Data.Line = u.Operation.Data.ID
		}
	}
	g.chooseAsideTime()
}

const timeFormat = "2006-01-02 15:04:05 MST"
