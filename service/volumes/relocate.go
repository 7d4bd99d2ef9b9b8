package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// A move, a failover and a restore all first put the data on the target node, next to the volume, and then
// change the home node in a single write. Until that write, the operation can be aborted at any time, and
// tasks continue on their old node.

const (
	// longRetryTimeout is a retry timeout that is longer than a restart of a daemon or a Docker engine.
	// shortRetryTimeout only covers a leader change. It is used for work that blocks a service, or that is
	// repeated anyway.
	longRetryTimeout  = 2 * time.Minute
	shortRetryTimeout = 10 * time.Second
	// prepareTimeout limits how long a move waits for the new home node to pull the images, and for running
	// jobs to finish.
	prepareTimeout = 15 * time.Minute
	// stopTimeout limits how long a failover waits for the tasks on the old home node to stop. That node may
	// be too broken to stop them.
	stopTimeout = time.Minute
)

// relocate plans the next step of a volume move, failover or restore.
func (p *planner) relocate(g Group) {
	op := g[0].Operation
	if op.Phase == api.PhaseArriving {
		p.activate(g, op)
		return
	}
	switch {
	case !p.Nodes.Up(op.To):
		g.Fail(p.Nodes.WhyUnavailable(op.To), p.now)
	case op.Kind == api.OperationMove && !p.Nodes.Up(op.From):
		g.Fail(p.Nodes.WhyUnavailable(op.From), p.now)
	case op.Kind == api.OperationRestore && op.Phase == api.PhaseCopying:
		p.download(g)
	case op.Phase == api.PhaseCopying:
		if !slices.ContainsFunc(g, func(u *Use) bool { return !u.mayCopyTo(op.To) }) && p.send(g, op, false) {
			g.enter(api.PhasePreparing, p.now)
		}
	case op.Phase == api.PhasePreparing:
		// The data that changed while the images were being pulled is also copied before the tasks stop.
		if p.prepared(g, op) && p.send(g, op, false) {
			g.enter(api.PhaseStopping, p.now)
		}
	case p.Nodes.inUse(g, op.From), g.hasProjectFiles() && p.Nodes.inUse(g, op.To):
	case op.Kind == api.OperationRestore || p.send(g, op, true):
		for _, u := range g {
			u.arrive(p.now, p.now)
		}
		g.chooseAsideTime()
	}
}

// send brings the replicas on the new home node up to date, and reports whether the transfer has finished.
func (p *planner) send(g Group, op *api.VolumeOperation, final bool) bool {
	w := work{
		key: key(op.ID, string(op.Phase)), nodeID: op.From, retryTimeout: longRetryTimeout,
		job: api.VolumeJob{Kind: api.JobSend, Volumes: g.jobVolumes(), To: op.To, ToAddr: p.Nodes.get(op.To).Addr, Limit: op.Limit},
	}
	// A replica that a failover may use must remain a consistent snapshot of a single point in time.
	w.job.Guarded = !final && !g.CopiedAt(op.To).IsZero()
	w.job.Pause = w.job.Guarded && !g.Settings().NoPause
	if final {
		w.retryTimeout, w.job.Final, w.job.Version, w.job.Limit = shortRetryTimeout, true, op.ID, 0
	}
	r, done := p.do(w)
	if done && r.err != nil {
		g.Fail(r.err.Error(), p.now)
	}
	if !done || r.err != nil {
		return false
	}
	next := api.Clone(op)
	next.Sent += r.Sent
	for _, u := range g {
		u.Edit().Operation, u.Bytes = next, r.Bytes[u.Name]
		if w.job.Guarded {
			// If the move fails and the home node is lost, a failover must know that this replica is the newest.
			u.recordTransfer(op.To, r)
			u.updateOtherReplicasSoon(op.To)
		}
	}
	return true
}

// updateOtherReplicasSoon makes the healthy volume replicas on other nodes due for a transfer, which starts when the move
// ends. After a failed move, a failover would otherwise prefer the target for a long time, although the service
// may not run there.
func (u *Use) updateOtherReplicasSoon(target string) {
	v := u.Edit()
	for i, c := range v.Copies {
		if c.NodeID != target && c.Problem == "" {
			v.Copies[i].TriedAt = time.Time{}
		}
	}
}

// prepared reports whether every task on the old home node has a replacement that is ready on the new home
// node. It fails the move if a replacement cannot run there.
func (p *planner) prepared(g Group, op *api.VolumeOperation) bool {
	type slot struct {
		serviceID string
		number    int
	}
	old, replaced, waiting := map[slot]*api.Task{}, map[slot]bool{}, ""
	for _, t := range g.tasks() {
		name, k := taskName(p.view, t), slot{t.ServiceID, t.Slot}
		refused := t.StatusReason().Code == api.ReasonNoSuitableNode
		switch {
		case t.NodeID == op.To && api.Terminal(t.Status.State) && t.Status.Err != "" && !t.CreatedAt.Before(op.Since),
			t.NodeID == "" && !ended(t) && refused && !t.UpdatedAt.Before(op.Since):
			g.Fail(fmt.Sprintf("%s cannot run on %s: %s", name, p.Nodes.Name(op.To), t.Status.Err), p.now)
			return false
		case ended(t) || !scheduler.Wanted(t):
		case t.NodeID == op.From, orchestrator.HasStarted(t): // A task with project files may not have followed them yet.
			old[k] = t
		case t.NodeID == "" && t.Failures > 0: // the task is in restart backoff
		case t.NodeID == "" && t.OneOff != nil: // a one-off task replaces no other task, and may be waiting for this move
		case t.NodeID == "" && t.Status.Err != "" && !refused:
			// The task is waiting for another volume, which cannot move until this volume has moved.
		case t.Status.State == ready && !t.HasUnpreparedSidecar():
			replaced[k] = true
		default:
			waiting = name + " is not ready on " + p.Nodes.Name(op.To) + " yet"
		}
	}
	for k, t := range old {
		if (!replaced[k] || t.RunsOnce()) && waiting == "" { // the next run of a job does not replace the current run
			waiting = taskName(p.view, t) + " still runs on " + p.Nodes.Name(t.NodeID)
		}
	}
	if waiting != "" && p.due(op.Since, prepareTimeout) {
		g.Fail(fmt.Sprintf("after %s, %s", units.HumanDuration(prepareTimeout), waiting), p.now)
	}
	return waiting == ""
}

func taskName(v *store.View, t *api.Task) string {
	svc, _ := v.Services.Get(t.ServiceID) // a Survey only contains tasks whose service exists
	return "task " + api.SlotName(svc.Spec.Name, t)
}

// enter starts the next phase of a group's operation.
func (g Group) enter(phase api.OperationPhase, now time.Time) {
	for _, u := range g {
		op := api.Clone(u.Operation)
		op.Phase, op.Since = phase, now
		u.Edit().Operation = op
		u.SetProblem("", nil)
	}
}

// arrive changes the home node of a volume to the target node of its operation. until is the time until which
// the old home node had the current data.
func (u *Use) arrive(now, until time.Time, replaced ...api.DataIdentity) {
	Group{u}.enter(api.PhaseArriving, now)
	op := u.Operation // enter has cloned the operation, so it is safe to modify
	switch {
	case u.IsHostPath():
	case op.Kind == api.OperationRestore:
		op.Data = u.Data.NextLine(now, u.knownData(nil)...)
	default:
		op.Data = u.Data.Next(now, replaced...)
	}
	u.changeHome(op.To, until, op.Kind == api.OperationMove)
	u.State = api.VolumeReady
}

// activate makes the new home node turn the transferred data into its volume. No task has run on that node
// yet, so the volume can still return to the old home node.
func (p *planner) activate(g Group, op *api.VolumeOperation) {
	problem := p.Nodes.WhyUnavailable(op.To)
	if p.Nodes.Up(op.To) {
		isInUse := func(h api.FormerHome) bool { return h.Aside == "" && p.Nodes.inUse(g, h.NodeID) }
		if slices.ContainsFunc(g[0].Former, isInUse) && !p.due(op.Since, stopTimeout) {
			return
		}
		// After a user's failover, no service of a highly available group may start while another one still writes.
		if g.Settings().HA && op.From != op.To && !p.Nodes.Up(op.From) && g.holdsLease(op.From) {
			return
		}
		job := api.VolumeJob{Kind: api.JobActivate, Volumes: g.jobVolumes(), Until: op.Since, Restored: op.Kind == api.OperationRestore, Undelete: op.Undelete}
		job.Discard = op.Discard
		for i, u := range g {
			job.Volumes[i].Data = u.Operation.Data
		}
		if op.Kind != api.OperationFailover { // in a failover, the node's replica may be newer than the leader knows
			job.Version = op.ID
		}
		r, done := p.do(work{key: key(op.ID, "activate"), nodeID: op.To, job: job, retryTimeout: shortRetryTimeout, again: askAgain})
		if !done {
			return
		}
		if r.NothingToUndelete {
			g.Fail(fmt.Sprintf("%s has expired or was removed from node %s; the volume keeps its data", op.Undelete, p.Nodes.Name(op.To)), p.now)
			return
		}
		if r.err == nil {
			g.noteReplacements(op.From, r.Fingerprints)
			p.arrived(g, op, r.Aside)
			return
		}
		problem = r.err.Error()
	}
	for _, u := range g {
		u.explain(problem)
	}
	// Only abort if the old home node is up. While it is down, the new home node may be the first to come
	// back. Do not abort a restore on the old home node itself, which may already have set the data aside.
	from := p.oldHome(g, op)
	if p.Nodes.Up(from) && from != op.To && p.oldHomeHasData(g, op, from) {
		for _, u := range g {
			u.setLost("", p.now)
			u.renameOldHome(from)
		}
		g.Fail(problem, p.now)
	}
}

// oldHomeHasData reports whether the volumes could continue on the source node of an operation. If that node
// has lost any of the volumes, aborting the operation would discard the only data, or leave it unnoticed on
// the new home node.
func (p *planner) oldHomeHasData(g Group, op *api.VolumeOperation, from string) bool {
	hasAll := true
	for _, u := range g {
		facts, _ := p.ask(from, u.InspectName(), askAgain, "go back", op.ID)
		f, answered := facts[from]
		// LossAtHome only detects a recreated volume on the current home node.
		isRecreated := u.Created && !f.HasData && f.Data.IsUnset()
		isOtherData := from != op.From && u.Created && !u.isCurrent(f)
		hasAll = hasAll && answered && !isRecreated && !isOtherData && p.Locator.LossAtHome(u, f) == ""
	}
	return hasAll
}

func (p *planner) arrived(g Group, op *api.VolumeOperation, aside []string) {
	left := p.leaveHostPaths(g, op)
	for _, u := range g {
		v := u.Edit()
		u.decided(p.now)
		v.Prunable = false // Assume that "docker volume prune" cannot delete the volume, until the new home node reports otherwise.
		v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return op.Undelete != "" && h.NodeID == op.To && h.Aside == op.Undelete })
		if data := u.Operation.Data; data.IsUnset() {
			v.Identified = false
		} else {
			u.setData(data)
		}
		v.Created, v.Fresh, v.Notice = true, len(u.Users) > 0, u.Operation.Notice
		*u.editCopy(op.To) = api.VolumeCopy{NodeID: op.To, Unwanted: true} // remove the remains of the replica on the new home node
		if op.Kind == api.OperationFailover {
			v.FailedOverAt = p.now
		}
		text := fmt.Sprintf("moved from %s to %s, %s sent", p.Nodes.Name(op.From), p.Nodes.Name(op.To), size(op.Sent))
		if op.Kind != api.OperationMove {
			text = fmt.Sprintf("is on %s: %s", p.Nodes.Name(op.To), cmp.Or(v.Notice, "the data of a restore point"))
			for i := range v.Copies {
				v.Copies[i].TriedAt = time.Time{} // update the replicas at once, because they have other data than the volume
			}
		}
		if op.Kind == api.OperationRestore {
			v.RestoredBy, v.RepairedAt = op.Restoration, p.now.UTC()
		}
		switch {
		case u.IsHostPath():
			text += p.restoredHostPath(u, aside)
		case slices.Contains(aside, u.Name):
			h := api.FormerHome{NodeID: op.To, Until: op.Since, Aside: api.AsideName(u.Name, op.Since)}
			v.AddFormer(h)
			text += fmt.Sprintf(`; the data that was there before is in volume %s ("shoal volume undelete --force %[1]s" brings it back)`, h.Aside)
		}
		if restored := u.Operation.Hostnames; len(restored) > 0 {
			v.Hostnames = restored
		}
		note := api.Note{Text: text + left, Code: u.Operation.NoticeCode(), Name: u.Name}
		u.end(note.Text, false, p.now)
		u.SetOutcomeNotes([]api.Note{note})
	}
	g.summarizeRestore()
}

// Fail aborts the operation of a group with an error. A volume that was arriving on a new node returns to its
// old home node, whose data is still untouched.
func (g Group) Fail(why string, now time.Time) {
	for _, u := range g {
		v, op := u.Edit(), u.Operation
		if op.Phase == api.PhaseArriving {
			u.abandonArrival()
			v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return h.NodeID == op.From && h.Aside == "" })
			u.changeHome(op.From, now, false)
		}
		if v.Home == "" {
			v.State = api.VolumeLocating // some node may have data that the restore was meant to replace
		}
		if op.Scheduled {
			u.backupFailed(op, why, now)
		}
		u.end(why, true, now)
	}
}

func (u *Use) end(text string, failed bool, now time.Time) {
	v, op := u.Edit(), u.Operation
	v.SetProblem("", nil)
	v.Operation, v.Outcome = nil, &api.VolumeOutcome{ID: op.ID, Kind: op.Kind, At: now, Failed: failed, Text: text}
	v.OutcomeNotes = nil
	if op.Implied && !failed {
		v.Outcome.ImpliedBackup = op.Snapshot
	}
}

// Begin starts an operation on the volumes of a group.
func (g Group) Begin(op api.VolumeOperation, now time.Time) {
	op.Phase, op.Since = api.PhaseCopying, now.UTC()
	if op.Undelete != "" { // the data is on the node already
		op.Phase = api.PhaseStopping
	}
	for _, u := range g {
		u.Edit().Operation = &op
		u.SetProblem("", nil)
		if op.To != "" && op.Undelete == "" {
			u.editCopy(op.To) // record a replica, so that the transferred data is deleted if the operation fails
		}
	}
}

func size(bytes uint64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
