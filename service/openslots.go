package service

import (
	"container/heap"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/scheduler"
)

// openSlots is what a leader remembers between two plans of a replicated service: the
// slots that the next one has to look at. The others are settled: planning them changes
// nothing until one of their tasks, its node or the service changes. They are only
// counted, so a plan costs as much as has changed, whatever the size of the service.
type openSlots struct {
	version uint64 // of the service that was planned
	target  string // its revision
	history int    // see input

	tasks   map[slotKey][]*api.Task // by open slot
	several map[slotKey][]*api.Task // by settled slot with more than one task
	settled settledSlots
	next    tasksBySlot      // tasks in settled slots that the update will replace
	atOnce  int              // how many slots one plan of the update may replace; 0: no update
	opened  map[slotKey]bool // slots that were opened for that, and have not changed since
	unknown bool             // a task appeared in a slot whose other tasks are not known
}

// settledSlots sums up the slots that a plan leaves out. Nil means none.
type settledSlots struct {
	filled    int
	outdated  int            // how many of them do not have the service's revision
	revisions map[string]int // number of tasks by revision, past ones included
	ports     portCounts     // of the wanted tasks
	// highest is the highest number of a slot, settled or not; it may be too high.
	highest int
	// until is when a task of theirs becomes orphaned, because its node is down; zero:
	// never. It may be early, as the node may have come back.
	until time.Time
}

func (s *settledSlots) count() int {
	if s == nil {
		return 0
	}
	return s.filled
}

// consecutive reports whether the slots are numbered from 1 without a gap, together with
// the open ones.
func (s *settledSlots) consecutive(open []*slot) bool { return s.highest == s.filled+len(open) }

func (s *settledSlots) uses(revision string) bool { return s != nil && s.revisions[revision] > 0 }

// hasOutdated reports whether an update has yet to replace some of them.
func (s *settledSlots) hasOutdated() bool { return s != nil && s.outdated > 0 }

// add adds the tasks of a slot, or subtracts them.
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

// plan plans the open slots of a service, or all if they do not suffice.
func (t *leaderState) plan(v *store.View, id string, now time.Time) *planner {
	in := t.input(v, id, now)
	if slots := t.slots[id]; slots.suffices(in) {
		slots.openNext(v.Tasks.Get) // others may have been replaced since the last plan
		in.tasks, in.settled = slots.all(), &slots.settled
		if p := plan(in); !p.needsAll {
			return p
		}
		in = t.input(v, id, now) // a plan changes its input
	}
	in.tasks = slices.Collect(v.Tasks.By(store.ByService, id))
	return plan(in)
}

// remember keeps what the next plan of a service needs to leave out settled slots.
func (t *leaderState) remember(v *store.View, p *planner) {
	if slots := p.openSlots(t.slots[p.serviceID]); slots != nil {
		slots.openNext(v.Tasks.Get) // now: tasks that appear in closed slots need a plan of all
		t.slots[p.serviceID] = slots
	} else {
		delete(t.slots, p.serviceID)
	}
}

// suffices reports whether a plan may leave out the settled slots: only if the service
// and the limit of the history are those under which they settled.
func (o *openSlots) suffices(in *input) bool {
	if o == nil || o.unknown || in.service == nil || in.service.Version != o.version || in.history != o.history {
		return false
	}
	return o.settled.until.IsZero() || o.settled.until.After(in.now)
}

// all returns the tasks of the open slots in the store's order.
func (o *openSlots) all() []*api.Task {
	all := make([]*api.Task, 0, len(o.tasks))
	for _, tasks := range o.tasks {
		all = append(all, tasks...)
	}
	slices.SortFunc(all, func(a, b *api.Task) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// change replaces a task by its present state. old is nil if it was created, now if its
// record was deleted.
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

// open opens the slot of a task, unless it is open.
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
	o.settled.add(tasks, o.target, -1)
	o.tasks[k] = tasks
}

func keyOf(t *api.Task) slotKey {
	if t.OneOff != nil {
		return oneOffSlot
	}
	return slotKey{t.Slot, t.Home}
}

// openSlots returns what to remember after a plan; nil if the next one needs all slots.
// before is what this plan was based on.
func (p *planner) openSlots(before *openSlots) *openSlots {
	// The other modes, stopping and starting look at all slots. So does the plan after a
	// change of the service.
	if p.service == nil || p.changed != nil || modeOf(p.service).Replicated == nil || p.service.Settings().Stopped || p.starting() || p.exclusive || p.held() {
		return nil
	}
	o := before
	if p.settled == nil {
		o = &openSlots{version: p.service.Version, target: p.service.Revision, history: p.history, several: map[slotKey][]*api.Task{}}
		o.settled.revisions, o.settled.ports = map[string]int{}, portCounts{}
	}
	o.tasks, o.opened, o.atOnce = map[slotKey][]*api.Task{}, map[slotKey]bool{}, 0
	if p.updating() {
		o.atOnce = parallelism(p.config())
	}
	for _, s := range p.slots {
		if s == p.oneOffs { // it never settles
			o.tasks[oneOffSlot] = s.stored()
			continue
		}
		if s.number < 1 || s.home != "" { // of a job that became an ordinary service
			o.settled.highest = math.MaxInt
		}
		o.settled.highest = max(o.settled.highest, s.number)
		tasks := s.stored()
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

// settleUntilOrphaned notes when a task on a node that is down needs a plan.
func (p *planner) settleUntilOrphaned(s *slot, all *settledSlots) {
	for _, t := range s.tasks {
		if t.wanted() || t.over() {
			continue
		}
		if due := orphanedFrom(p.node(t.NodeID)); all.until.IsZero() || due.Before(all.until) {
			all.until = due
		}
	}
}

// stored returns the tasks of a slot as the store has them.
func (s *slot) stored() []*api.Task {
	tasks := make([]*api.Task, 0, len(s.tasks))
	for _, t := range s.tasks {
		if t.before != nil {
			tasks = append(tasks, t.before)
		}
	}
	return tasks
}

// openNext opens outdated slots, the first in the order of the update, until there are as
// many as the next plan may replace. stored returns a task of the store.
func (o *openSlots) openNext(stored func(id string) (*api.Task, bool)) {
	for len(o.opened) < o.atOnce && len(o.next) > 0 {
		t := heap.Pop(&o.next).(*api.Task)
		_, open := o.tasks[keyOf(t)]
		if now, _ := stored(t.ID); now == t && !open { // otherwise the slot has changed since
			o.open(t)
			o.opened[keyOf(t)] = true
		}
	}
}

// settledTask returns the only wanted task of a settled slot; nil if the slot is open.
func (p *planner) settledTask(s *slot) *task {
	var only *task
	for _, t := range s.tasks {
		switch {
		case t.gone || t.Task != t.before:
			return nil // the change may still fail
		case failedAttempt(t) && p.now.Sub(t.Status.Timestamp) < nodeFailureWindow:
			return nil // failuresByNode counts it
		case t.wanted() && only == nil:
			only = t
		case t.wanted() || !t.over() && (!p.nodeLost(t) || p.node(t.NodeID) == nil):
			return nil
		}
	}
	switch {
	case only == nil || only.Leave || only.lacksPort() || p.stays(only) || p.justMoved(s, p.config()):
		return nil
	case p.updating():
		if !only.running() || only.Revision == p.service.Revision && !p.watched(s, only) {
			return nil
		}
		return only
	case only.Revision != p.service.Revision && !p.paused():
		return nil
	case only.over(): // its restart policy does not replace it
		return only
	case only.NodeID == "" || only.DesiredState != swarm.TaskStateRunning || only.StartBy != nil && !only.running():
		return nil
	}
	return only
}

// watched reports whether an update is done with a slot whose new task runs.
func (p *planner) watched(s *slot, t *task) bool {
	c := p.config()
	return !p.failed(s) && (t.Passed || !p.runningSince(t.ID).Add(max(c.Delay, c.Monitor)).After(p.now))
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
