package orchestrator

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// planner calls the parts of a plan in their order. Each part has one job, and can use only the parts that it has as fields.
type planner struct {
	*draft
	progress *rolloutView
	rollouts *rolloutPlanner
	restarts *restartPlanner
	scaling  *scalePlanner
	moves    *movePlanner
	jobs     *jobPlanner
	sidecars *sidecarPlanner
	starter  *startPlanner
	commands *oneOffPlanner
	cleaner  *historyPlanner
	placing  *placementView
	settling *settleView
}

// newPlanner connects the parts of a planner that has no slots yet.
func newPlanner(in *input) *planner {
	view := &serviceView{
		input:    in,
		bySlot:   map[slotKey]*slot{},
		oneOffs:  &slot{slotKey: oneOffSlot},
		rollout:  &api.Rollout{},
		requests: map[string]*scheduler.Request{},
		expected: map[string][]uint16{},
	}
	if in.service != nil {
		view.rollout = in.service.Rollout()
	}
	d, progress := &draft{serviceView: view}, &rolloutView{view}
	restarts, scaling := &restartPlanner{d}, &scalePlanner{d, progress}
	return &planner{
		draft:    d,
		progress: progress,
		rollouts: &rolloutPlanner{d, progress},
		restarts: restarts,
		scaling:  scaling,
		moves:    &movePlanner{draft: d, progress: progress},
		jobs:     &jobPlanner{d, restarts, scaling},
		sidecars: &sidecarPlanner{d},
		starter:  &startPlanner{d},
		commands: &oneOffPlanner{d},
		cleaner:  &historyPlanner{d},
		placing:  &placementView{view, progress},
		settling: &settleView{d, progress},
	}
}

// plan decides what has to change for one service. It is idempotent: planning again
// after its changes were applied changes nothing.
func plan(in *input) *planner {
	p := newPlanner(in)
	p.sidecars.openSidecarSlots()
	for _, t := range in.tasks {
		s := p.oneOffs
		if t.OneOff == nil {
			s = p.sidecars.slotFor(t)
		}
		s.add(&task{Task: t, before: t})
	}
	if in.settled != nil && !in.settled.until.IsZero() {
		p.replanAt(in.settled.until)
	}
	p.fenced = p.hasActiveSpec(api.NeedsLease)
	p.exclusive = p.fenced && p.hasActiveSpec(p.isExclusive)
	p.starter.endLeases()
	if in.service == nil {
		p.removeSlots(p.slots)
		p.cleanUp()
		return p
	}
	p.restarts.limitStartDeadlines()
	p.rollouts.followHold()
	if p.service.Settings().Stopped || api.Replicas(p.service.Spec.Mode) == 0 {
		p.rememberPorts()
	}
	p.sidecars.observeSidecars()
	if p.sidecars.awaitsSidecars() {
		p.replanAt(p.group.incompleteUntil)
	}
	if p.sidecar() {
		p.planSidecar()
	} else {
		p.planSlots()
	}
	p.starter.handOverVolumes()
	p.starter.promote()
	p.rollouts.skipPendingRollout()
	p.cleanUp()
	return p
}

// planSlots decides which tasks a service that is no sidecar should have.
func (p *planner) planSlots() {
	p.jobs.adoptSchedule()
	p.moves.resume()
	p.rollouts.adopt()
	p.moves.evict()
	switch mode := modeOf(p.service); {
	case p.service.Settings().Stopped:
		p.rollouts.stopService()
	case api.Job(mode):
		p.jobs.job()
	case p.held():
		p.keepPrevious()
	default:
		p.moves.stopEarly()
		p.rollouts.trimSlots()
		if api.Global(mode) {
			p.scaling.scaleGlobal()
		} else {
			p.scaling.scale()
		}
		p.rollouts.update()
		p.restarts.restart()
	}
}

// cleanUp finishes a plan. It handles orphaned and one-off tasks, and deletes tasks and revisions that are no
// longer needed.
func (p *planner) cleanUp() {
	p.cleaner.markOrphaned(p.slots...)
	p.cleaner.reap()
	if len(p.oneOffs.tasks) > 0 {
		p.commands.planOneOffs()
		p.starter.leaseOneOffs()
		p.cleaner.markOrphaned(p.oneOffs)
		p.slots = append(p.slots, p.oneOffs)
	}
	p.cleaner.dropRevisions()
}

// planSidecar takes the place of eviction and scaling: the owner's plan decides where and how many tasks run.
func (p *planner) planSidecar() {
	p.sidecars.followReplicas()
	p.rollouts.adopt()
	p.sidecars.replaceStoppedSidecars()
	for _, s := range p.slots {
		p.sidecars.followOwner(s)
	}
	if p.service.Settings().Stopped {
		p.rollouts.stopService()
		return
	}
	p.rollouts.trimSlots()
	revision := p.progress.revisionToAdd()
	for _, s := range p.slots {
		switch {
		case s.owner == nil || s.owner.MayResume():
		case len(s.wanted()) > 0:
			p.sidecars.restartPrevious(s)
		case p.held() && p.service.Previous == nil:
		case p.group.admits(s.owner, p.service):
			p.create(s, revision)
		}
	}
	if !p.held() {
		p.rollouts.update()
	}
	p.restarts.restart()
}

// keepPrevious plans the slots of a service that is waiting for its pre-deploy command. It keeps the slots as
// the previous spec defines them and does not update them. A new service gets no slots yet.
func (p *planner) keepPrevious() {
	p.rollouts.trimSlots()
	switch {
	case p.service.Previous == nil:
	case api.Global(p.service.Spec.Mode):
		p.scaling.scaleGlobal()
	default:
		p.scaling.scale()
	}
	p.restarts.restart()
}
