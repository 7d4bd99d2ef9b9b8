package volumes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// A move, a failover and a restore all bring data to a node, beside its volume, and then change the home
// in one write. Until then they can end at any moment, and tasks go on where they were.

const (
	// longPatience outlasts the restart of a daemon or an engine, and shortPatience a change of leaders:
	// it is for work that holds up a service, or that comes again anyway.
	longPatience  = 2 * time.Minute
	shortPatience = 10 * time.Second
	// prepareTimeout bounds how long the next home may take to get the images, and jobs to end.
	prepareTimeout = 15 * time.Minute
	// stopTimeout bounds how long a failover waits for tasks on the old home: that may be too broken to stop them.
	stopTimeout = time.Minute
)

// relocate takes the next step of an operation that gives volumes another home, or other data.
func (p *planner) relocate(g Group) {
	op := g[0].Operation
	if op.Phase == api.PhaseArriving {
		p.activate(g, op)
		return
	}
	switch {
	case !p.Up(op.To):
		g.Fail(p.Away(op.To), p.now)
	case op.Kind == api.OperationMove && !p.Up(op.From):
		g.Fail(p.Away(op.From), p.now)
	case op.Kind == api.OperationRestore && op.Phase == api.PhaseCopying:
		p.download(g[0], op)
	case op.Phase == api.PhaseCopying:
		if !slices.ContainsFunc(g, func(u *Use) bool { return !u.mayCopyTo(op.To) }) && p.send(g, op, false) {
			g.enter(api.PhasePreparing, p.now)
		}
	case op.Phase == api.PhasePreparing:
		// What changed while the images were pulled is copied before tasks stop, too.
		if p.prepared(g, op) && p.send(g, op, false) {
			g.enter(api.PhaseStopping, p.now)
		}
	case p.inUse(g, op.From):
	case op.Kind == api.OperationRestore || p.send(g, op, true):
		for _, u := range g {
			u.arrive(p.now, p.now)
		}
	}
}

// send brings the copies on the next home up to date, and reports whether that is done.
func (p *planner) send(g Group, op *api.VolumeOperation, final bool) bool {
	w := work{
		key: key(op.ID, string(op.Phase)), nodeID: op.From, patience: longPatience,
		job: api.VolumeJob{Kind: api.JobSend, Volumes: g.jobVolumes(), To: op.To, ToAddr: p.node(op.To).Addr, Limit: op.Limit},
	}
	// A copy that a failover may use has to stay one of a single moment.
	w.job.Guarded = !final && !g.CopiedAt(op.To).IsZero()
	w.job.Pause = w.job.Guarded && !g.Settings().NoPause
	if final {
		w.patience, w.job.Final, w.job.Version, w.job.Limit = shortPatience, true, op.ID, 0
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
	}
	return true
}

// prepared reports whether every task on the old home has a replacement that is ready on the next one. It
// ends the move if one cannot run there.
func (p *planner) prepared(g Group, op *api.VolumeOperation) bool {
	type slot struct {
		serviceID string
		number    int
	}
	old, replaced, waiting := map[slot]*api.Task{}, map[slot]bool{}, ""
	for _, t := range g.tasks() {
		name, k := p.taskName(t), slot{t.ServiceID, t.Slot}
		switch {
		case t.NodeID == op.To && api.Terminal(t.Status.State) && t.Status.Err != "" && !t.CreatedAt.Before(op.Since),
			t.NodeID == "" && !ended(t) && strings.HasPrefix(t.Status.Err, scheduler.NoSuitableNode) && !t.UpdatedAt.Before(op.Since):
			g.Fail(fmt.Sprintf("%s cannot run on %s: %s", name, p.NodeName(op.To), t.Status.Err), p.now)
			return false
		case ended(t) || !scheduler.Wanted(t):
		case t.NodeID == op.From:
			old[k] = t
		case t.NodeID == "" && t.Failures > 0: // in its backoff
		case t.NodeID == "" && t.OneOff != nil: // it replaces none, and may wait for this move
		case t.NodeID == "" && t.Status.Err != "" && !strings.HasPrefix(t.Status.Err, scheduler.NoSuitableNode):
			// It waits for another volume, which cannot move before this one has.
		case t.Status.State == ready:
			replaced[k] = true
		default:
			waiting = name + " is not ready on " + p.NodeName(op.To) + " yet"
		}
	}
	for k, t := range old {
		if (!replaced[k] || t.RunsOnce()) && waiting == "" { // the next run of a job does not replace this one
			waiting = p.taskName(t) + " still runs on " + p.NodeName(op.From)
		}
	}
	if waiting != "" && p.due(op.Since, prepareTimeout) {
		g.Fail(fmt.Sprintf("after %s, %s", units.HumanDuration(prepareTimeout), waiting), p.now)
	}
	return waiting == ""
}

func (s *Survey) taskName(t *api.Task) string {
	svc, _ := s.view.Services.Get(t.ServiceID) // a survey has no tasks of others
	return "task " + api.SlotName(svc.Spec.Name, t)
}

// enter begins the next phase of a group's operation.
func (g Group) enter(phase api.OperationPhase, now time.Time) {
	for _, u := range g {
		op := api.Clone(u.Operation)
		op.Phase, op.Since = phase, now
		u.Edit().Operation, u.Problem = op, ""
	}
}

// arrive changes the home of a volume to that of its operation. until is how long the old one had the data.
func (u *Use) arrive(now, until time.Time, replaced ...api.DataIdentity) {
	Group{u}.enter(api.PhaseArriving, now)
	op := u.Operation // enter has made it this volume's own
	if op.Kind == api.OperationRestore {
		op.Data = u.Data.NextLine(now, u.knownData(nil)...)
	} else {
		op.Data = u.Data.Next(now, replaced...)
	}
	u.changeHome(op.To, until, op.Kind == api.OperationMove)
	u.State = api.VolumeReady
}

// activate has the new home make the data its volume. No task has run there yet, so the volume can still go back.
func (p *planner) activate(g Group, op *api.VolumeOperation) {
	problem := p.Away(op.To)
	if p.Up(op.To) {
		if slices.ContainsFunc(g[0].Former, func(h api.FormerHome) bool { return h.Aside == "" && p.inUse(g, h.NodeID) }) && !p.due(op.Since, stopTimeout) {
			return
		}
		job := api.VolumeJob{Kind: api.JobActivate, Volumes: g.jobVolumes(), Until: op.Since, Restored: op.Kind == api.OperationRestore, Undelete: op.Undelete}
		for i, u := range g {
			job.Volumes[i].Data = u.Operation.Data
		}
		if op.Kind != api.OperationFailover { // its copy may be newer than the leader knows
			job.Version = op.ID
		}
		r, done := p.do(work{key: key(op.ID, "activate"), nodeID: op.To, job: job, patience: shortPatience, again: askAgain})
		if !done {
			return
		}
		if r.NothingToUndelete {
			g.Fail(fmt.Sprintf("%s has expired or was removed from node %s; the volume keeps its data", op.Undelete, p.NodeName(op.To)), p.now)
			return
		}
		if r.err == nil {
			p.arrived(g, op, r.Aside)
			return
		}
		problem = r.err.Error()
	}
	for _, u := range g {
		u.explain(problem)
	}
	// While the old home is down, the new one may be the first to return. A restore on the old home itself may
	// have set the data aside already.
	if p.Up(op.From) && op.From != op.To && p.oldHomeHasData(g, op) {
		for _, u := range g {
			u.setLost("", p.now)
		}
		g.Fail(problem, p.now)
	}
}

// oldHomeHasData reports whether the volumes could continue on the node that an operation takes them from. If that
// node has lost any of them, giving up would discard the only data, or leave it on the new home unnoticed.
func (p *planner) oldHomeHasData(g Group, op *api.VolumeOperation) bool {
	hasAll := true
	for _, u := range g {
		facts, _ := p.ask(op.From, u.Name, askAgain, "go back", op.ID)
		f, answered := facts[op.From]
		// LossAtHome detects a volume that was created again only on the present home. Release fffd74c reports no
		// identity, so only the size at the last transfer tells such a volume from one that is empty on purpose.
		expectsData := p.hasDataSafety(op.From) || u.Bytes > 0
		isRecreated := expectsData && u.Created && !f.HasData && f.Data.IsUnset()
		hasAll = hasAll && answered && !isRecreated && p.LossAtHome(u, f) == ""
	}
	return hasAll
}

func (p *planner) arrived(g Group, op *api.VolumeOperation, aside []string) {
	for _, u := range g {
		v := u.Edit()
		u.decided(p.now)
		v.Prunable = false // until the new home says otherwise
		v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return op.Undelete != "" && h.NodeID == op.To && h.Aside == op.Undelete })
		if data := u.Operation.Data; data.IsUnset() { // a leader of release fffd74c has begun the operation
			v.Identified = false
		} else {
			u.setData(data)
		}
		v.Created, v.Fresh, v.Notice = true, len(u.Users) > 0, op.Notice
		*u.editCopy(op.To) = api.VolumeCopy{NodeID: op.To, Unwanted: true} // what is left of it
		if op.Kind == api.OperationFailover {
			v.FailedOverAt = p.now
		}
		text := fmt.Sprintf("moved from %s to %s, %s sent", p.NodeName(op.From), p.NodeName(op.To), size(op.Sent))
		if op.Kind != api.OperationMove {
			text = fmt.Sprintf("is on %s: %s", p.NodeName(op.To), op.Notice)
			for i := range v.Copies {
				if v.Copies[i].AwaitsConfirmation() {
					v.Copies[i].Shrunk, v.Copies[i].Problem = false, ""
				}
				v.Copies[i].TriedAt = time.Time{} // they have other data, which the next failover would bring back
			}
		}
		if slices.Contains(aside, u.Name) {
			h := api.FormerHome{NodeID: op.To, Until: op.Since, Aside: api.AsideName(u.Name, op.Since)}
			v.Former, text = append(v.Former, h), text+"; what was there before is in volume "+h.Aside
		}
		u.end(text, false, p.now)
	}
}

// Fail ends the operation of a group. A volume that was to arrive goes back to its old home, whose data is
// untouched until then.
func (g Group) Fail(why string, now time.Time) {
	for _, u := range g {
		v, op := u.Edit(), u.Operation
		if op.Phase == api.PhaseArriving {
			u.abandonArrival()
			v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return h.NodeID == op.From && h.Aside == "" })
			u.changeHome(op.From, now, false)
		}
		if v.Home == "" {
			v.State = api.VolumeLocating // some node may have data, which a restore was to replace
		}
		if op.Scheduled {
			u.backupFailed(op, why, now)
		}
		u.end(why, true, now)
	}
}

func (u *Use) end(text string, failed bool, now time.Time) {
	v, op := u.Edit(), u.Operation
	v.Operation, v.Problem, v.Outcome = nil, "", &api.VolumeOutcome{ID: op.ID, Kind: op.Kind, At: now, Failed: failed, Text: text}
}

// Begin gives the volumes of a group an operation.
func (g Group) Begin(op api.VolumeOperation, now time.Time) {
	op.Phase, op.Since = api.PhaseCopying, now.UTC()
	if op.Undelete != "" { // the data is on the node already
		op.Phase = api.PhaseStopping
	}
	for _, u := range g {
		u.Edit().Operation, u.Problem = &op, ""
		if op.To != "" && op.Undelete == "" {
			u.editCopy(op.To) // so that what arrives there is deleted if the operation fails
		}
	}
}

func size(bytes uint64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
