package orchestrator

import (
	"container/heap"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// openSlots is the leader's state between two plans of a replicated service. It holds the open slots, which
// the next plan must examine. All other slots are settled: planning them changes nothing until one of their
// tasks, that task's node or the service changes. Settled slots are only counted, so the cost of a plan
// depends on what has changed and not on the size of the service.
type openSlots struct {
	version uint64 // the version of the service that was planned
	target  string // the revision of the service that was planned
	history int    // history is the task history limit that the plan used: how many tasks to keep per replica slot.

	tasks   map[slotKey][]*api.Task // the tasks of each open slot
	several map[slotKey][]*api.Task // the tasks of each settled slot that has more than one task or waits for a node
	settled settledSlots
	next    tasksBySlot      // tasks in settled slots that the update will replace
	atOnce  int              // how many slots one plan of the update may replace; 0 if no update is in progress
	opened  map[slotKey]bool // slots that were opened for the update and have not changed since
	unknown bool             // a task appeared in a slot whose other tasks are not known
}

// settledSlots summarizes the slots that a plan skips. A nil value means that no slot is skipped.
type settledSlots struct {
	filled    int
	outdated  int            // number of settled slots that do not run the service's current revision
	revisions map[string]int // number of tasks per revision, including finished tasks
	ports     portCounts     // the listening ports of the wanted tasks
	// highest is the highest slot number, whether the slot is settled or not. It may be an overestimate.
	highest int
	// until is the earliest time at which a task in a settled slot becomes orphaned because its node is down.
	// Zero means never. The time may be too early, because the node may have come back.
	until time.Time
	// waiting holds the slots in which an update waits for a node; see waitsForNode. leaving counts their old
	// tasks by node.
	waiting map[slotKey]*slot
	leaving map[string]int
}

func (s *settledSlots) count() int {
	if s == nil {
		return 0
	}
	return s.filled
}

// consecutive reports whether the settled and the open slots together are numbered from 1 without gaps.
func (s *settledSlots) consecutive(open []*slot) bool { return s.highest == s.filled+len(open) }

func (s *settledSlots) uses(revision string) bool { return s != nil && s.revisions[revision] > 0 }

// hasOutdated reports whether an update still has to replace the task in some settled slot.
func (s *settledSlots) hasOutdated() bool { return s != nil && s.outdated > 0 }

// add adds the tasks of a slot to the summary if sign is 1, or subtracts them if sign is -1.
func (s *settledSlots) add(tasks []*api.Task, target string, sign int) {
	s.filled += sign
	for _, t := range tasks {
		if s.revisions[t.Revision] += sign; s.revisions[t.Revision] == 0 {
			delete(s.revisions, t.Revision)
		}
		if !scheduler.Wanted(t) {
			continue
		}
		s.ports.add(t, sign)
		if t.Revision != target {
			s.outdated += sign
		}
	}
}

// plan computes the changes for a service. It examines only the replica slots that may need changes (the open
// slots), or all slots if a decision depends on the other slots too.
func (t *leaderState) plan(v *store.View, id string, now time.Time) *planner {
	in := t.input(v, id, now)
	if slots := t.slots[id]; in.group == nil && slots.suffices(in) {
		slots.openNext(v.Tasks.Get) // Other slots may have been updated since the last plan, so more slots may be due.
		in.tasks, in.settled = slots.all(), &slots.settled
		p := plan(in)
		// A change of the service, such as pausing its update, also concerns the slots that wait for a node.
		// A rollback concerns all slots, because it swaps their old and new tasks.
		concernsSettled := p.changed != nil && (p.settled.inFlight() > 0 || p.changed.Revision != slots.target)
		if !p.needsAll && !concernsSettled {
			return p
		}
		in = t.input(v, id, now) // Build the input again, because planning modifies it.
	}
	in.tasks = slices.Collect(v.Tasks.By(store.ByService, id))
	return plan(in)
}

// remember saves the state that lets the service's next plan skip settled slots.
func (t *leaderState) remember(v *store.View, p *planner) {
	if slots := p.settling.openSlots(t.slots[p.serviceID]); slots != nil {
		// Mark the slots that the update replaces next for planning now. If a task appeared in a slot that is
		// not marked, the next plan would have to examine all slots.
		slots.openNext(v.Tasks.Get)
		t.slots[p.serviceID] = slots
	} else {
		delete(t.slots, p.serviceID)
	}
}

// suffices reports whether a plan may skip the settled slots. It may only if the service and the task history
// limit are unchanged since the slots settled.
func (o *openSlots) suffices(in *input) bool {
	if o == nil || o.unknown || in.service == nil || in.service.Version != o.version || in.history != o.history {
		return false
	}
	return o.settled.until.IsZero() || o.settled.until.After(in.now)
}

// all returns the tasks of the open slots, sorted by ID as in the store.
func (o *openSlots) all() []*api.Task {
	all := make([]*api.Task, 0, len(o.tasks))
	for _, tasks := range o.tasks {
		all = append(all, tasks...)
	}
	slices.SortFunc(all, func(a, b *api.Task) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// change records a change to a task, and marks the task's replica slot so that the next plan examines it. old
// is nil if the task was created, and the parameter "now" is nil if the task was deleted.
func (o *openSlots) change(old, now *api.Task) {
	if old != nil {
		k := keyOf(old)
		o.open(old)
		o.tasks[k] = slices.DeleteFunc(o.tasks[k], func(t *api.Task) bool { return t.ID == old.ID })
		delete(o.opened, k)
	}
	if now != nil {
		k := keyOf(now)
		tasks, ok := o.tasks[k]
		o.unknown = o.unknown || !ok
		o.tasks[k] = append(tasks, now)
		delete(o.opened, k)
	}
}

// open marks a task's replica slot so that the next plan for the service examines it. It does nothing if the
// slot is already marked.
func (o *openSlots) open(t *api.Task) {
	k := keyOf(t)
	if _, ok := o.tasks[k]; ok {
		return
	}
	tasks, ok := o.several[k]
	if !ok {
		tasks = []*api.Task{t}
	}
	delete(o.several, k)
	o.settled.removeWaiting(k, o.target)
	o.settled.add(tasks, o.target, -1)
	o.tasks[k] = tasks
}

func keyOf(t *api.Task) slotKey {
	if t.OneOff != nil {
		return oneOffSlot
	}
	return slotKey{number: t.Slot, home: t.Home}
}

// settleView decides which slots of a finished plan the next plan may skip.
type settleView struct {
	*draft
	progress *rolloutView
}

// openSlots returns the state to keep after a plan, or nil if the next plan needs all slots. before is the
// state that this plan was based on.
func (p *settleView) openSlots(before *openSlots) *openSlots {
	// All slots are needed for modes other than replicated, while the service is stopping or starting, and in
	// the plan that follows a change of the service.
	if p.service == nil || p.changed != nil || modeOf(p.service).Replicated == nil || p.service.Settings().Stopped || p.starting() || p.fenced || p.held() {
		return nil
	}
	if p.group != nil || p.apart != nil { // The slots of a group also depend on the tasks of other services.
		return nil
	}
	o := before
	if p.settled == nil {
		o = &openSlots{version: p.service.Version, target: p.service.Revision, history: p.history, several: map[slotKey][]*api.Task{}}
		o.settled.revisions, o.settled.ports = map[string]int{}, portCounts{}
		o.settled.waiting, o.settled.leaving = map[slotKey]*slot{}, map[string]int{}
	}
	o.tasks, o.opened, o.atOnce = map[slotKey][]*api.Task{}, map[slotKey]bool{}, 0
	if p.updating() {
		o.atOnce = parallelism(p.config())
	}
	for _, s := range p.slots {
		if s == p.oneOffs { // The pseudo-slot that holds one-off tasks is never skipped: every plan must examine it.
			o.tasks[oneOffSlot] = s.stored()
			continue
		}
		if s.number < 1 || s.home != "" { // This slot is left over from a job that became an ordinary service.
			o.settled.highest = math.MaxInt
		}
		o.settled.highest = max(o.settled.highest, s.number)
		tasks := s.stored()
		if s.turnWait != "" { // The slot depends on the tasks of other services.
			o.tasks[s.slotKey] = tasks
			continue
		}
		if p.waitsForNode(s) {
			o.settled.add(tasks, o.target, 1)
			o.settled.addWaiting(s, o.target)
			o.several[s.slotKey] = tasks
			continue
		}
		t := p.settledTask(s)
		if t == nil {
			o.tasks[s.slotKey] = tasks
			continue
		}
		o.settled.add(tasks, o.target, 1)
		if len(tasks) > 1 {
			o.several[s.slotKey] = tasks
			p.settleUntilOrphaned(s, &o.settled)
		}
		if o.atOnce > 0 && t.Revision != o.target {
			heap.Push(&o.next, t.before)
		}
	}
	return o
}

// settleUntilOrphaned records when a settled slot must be planned again because a task on a node that is down
// becomes orphaned.
func (p *settleView) settleUntilOrphaned(s *slot, all *settledSlots) {
	for _, t := range s.tasks {
		if t.wanted() || t.over() || t.MayResume() {
			continue
		}
		if due := orphanedFrom(p.node(t.NodeID)); all.until.IsZero() || due.Before(all.until) {
			all.until = due
		}
	}
}

// stored returns a slot's tasks as they are in the store, without the plan's changes.
func (s *slot) stored() []*api.Task {
	tasks := make([]*api.Task, 0, len(s.tasks))
	for _, t := range s.tasks {
		if t.before != nil {
			tasks = append(tasks, t.before)
		}
	}
	return tasks
}

// openNext marks replica slots that still run an old revision for planning, in the order of the rolling
// update, until as many slots are marked as the next plan may replace. The function in the parameter "stored"
// looks up a task in the store.
func (o *openSlots) openNext(stored func(id string) (*api.Task, bool)) {
	for len(o.opened) < o.atOnce-o.settled.inFlight() && len(o.next) > 0 {
		t := heap.Pop(&o.next).(*api.Task)
		_, open := o.tasks[keyOf(t)]
		// Mark the slot for planning only if its task is unchanged in the store and the slot is not marked
		// yet. In any other case, the slot has changed since the task was queued for the update.
		if now, _ := stored(t.ID); now == t && !open {
			o.open(t)
			o.opened[keyOf(t)] = true
		}
	}
}

// settledTask returns the only task that should run in a replica slot if later plans can skip the slot (the
// slot is settled). It returns nil if the next plan must examine the slot again.
func (p *settleView) settledTask(s *slot) *task {
	var only *task
	for _, t := range s.tasks {
		switch {
		case p.keepsSlotOpen(t):
			return nil
		case t.wanted() && only == nil:
			only = t
		case t.wanted() || !t.over() && (!p.nodeLost(t) || p.node(t.NodeID) == nil):
			return nil
		}
	}
	switch {
	case only == nil || only.Leave || only.lacksPort() || p.staysOnDownNode(only) || p.justMoved(s, p.config()):
		return nil
	case p.updating():
		if !only.running() || only.Revision == p.service.Revision && !p.watched(s, only) {
			return nil
		}
		return only
	case only.Revision != p.service.Revision && !p.paused():
		return nil
	case only.over(): // The task has exited, and its restart policy does not replace it.
		return only
	case only.NodeID == "" || only.DesiredState != swarm.TaskStateRunning || only.StartBy != nil && !only.running():
		return nil
	}
	return only
}

// keepsSlotOpen reports whether the next plan must see a task again: this plan's change to it may still fail to
// commit, its time to convert data may end, or failuresByNode must count its recent failure.
func (p *settleView) keepsSlotOpen(t *task) bool {
	hasDeadline := t.Data().MayConvert && t.wanted()
	return hasDeadline || t.gone || t.Task != t.before || failedAttempt(t) && p.now.Sub(t.Status.Timestamp) < nodeFailureWindow
}

// watched reports whether an update has finished monitoring a slot whose new task is running.
func (p *settleView) watched(s *slot, t *task) bool {
	c := p.config()
	return !p.progress.failed(s) && (t.Passed || !p.runningSince(t.ID).Add(max(c.Delay, c.Monitor)).After(p.now))
}

// tasksBySlot is a heap of tasks, in the order in which an update replaces them.
type tasksBySlot []*api.Task

func (h tasksBySlot) Len() int           { return len(h) }
func (h tasksBySlot) Less(i, j int) bool { return h[i].Slot < h[j].Slot }
func (h tasksBySlot) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *tasksBySlot) Push(x any)        { *h = append(*h, x.(*api.Task)) }

func (h *tasksBySlot) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return t
}
