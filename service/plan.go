package service

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/scheduler"
)

// input is everything that a plan depends on.
type input struct {
	serviceID string
	service   *api.Service // nil once it is removed
	tasks     []*api.Task
	// settled counts the slots whose tasks are left out, because planning them would
	// change nothing. Nil: tasks has those of all slots.
	settled   *settledSlots
	revisions map[string]*api.Revision // of the service, by ID
	node      func(id string) *api.Node
	nodes     func(yield func(*api.Node) bool) // all nodes, for decisions that need every one
	// runningSince returns when a task was first seen running, also if it has ended
	// since; zero if it never ran.
	runningSince func(taskID string) time.Time
	// ports returns the ports that the service would publish with another spec; see
	// PlanPorts.
	ports func(*swarm.EndpointSpec) ([]swarm.PortConfig, error)
	// refers returns an error if an object that a spec refers to is missing.
	refers func(*swarm.ServiceSpec) error
	// takes returns why no node would take a task of a revision if another task were
	// gone; "" if one would. Nil accepts everything.
	takes func(r *api.Revision, gone *api.Task) string
	// pins returns what the volumes of a spec demand of the tasks in a slot. Nil: there are none with a home.
	pins func(spec *swarm.ServiceSpec, slot int) pin
	// leaseEnd returns when the lease of an exclusive task ends, unless it is renewed.
	leaseEnd  func(*api.Task) time.Time
	namesakes []namesake
	recovered time.Time // see Orchestrator

	atOnce  int // how many slots a plan may open at once
	history int // how many tasks to keep in a slot, ended ones included; negative: all
	now     time.Time
	newID   func() string
}

// planner holds a plan while it is made: the slots as they will be.
type planner struct {
	*input
	slots   []*slot
	bySlot  map[slotKey]*slot
	oneOffs *slot        // see oneOffSlot
	changed *api.Service // the service, if the plan changes it
	dropped []*api.Revision
	closed  bool      // some slots have to wait for their turn to open
	wake    time.Time // when to plan again even if nothing changes; zero: never
	// needsAll is set if a decision needs the settled slots. The plan is then void, and
	// has to be made again with all tasks.
	needsAll bool
	// exclusive is set if the service or one of its tasks is; see exclusive.go.
	exclusive bool
	// run is the number of the run of a job that is being planned; nil: the last.
	run      *uint64
	requests map[string]*scheduler.Request
	// listened are the ports on which the service's tasks listen, and expected those on which new
	// ones have to, by revision. See mustListen.
	listened []uint16
	expected map[string][]uint16
	silent   []*api.Node // see nodesWithoutEngine; nil: not computed yet
}

// slotKey names a slot: by its number, or by its node in a global service.
type slotKey struct {
	number int
	home   string
}

// slot is one place in a service, with all its tasks, past ones included.
type slot struct {
	slotKey
	tasks []*task
}

// task is a task as the plan changes it.
type task struct {
	*api.Task
	before   *api.Task // nil if the plan creates it
	gone     bool      // the plan deletes it
	outgoing bool      // it must leave its node, and runs until its replacement does
	rests    bool      // it ended recently; its replacement waits for the restart delay
	// homes are the volumes that get its node as their home.
	homes []*api.Volume
}

// edit returns the task for writing. The stored object is not changed.
func (t *task) edit() *api.Task {
	if t.Task == t.before {
		t.Task = api.Clone(t.before)
	}
	return t.Task
}

func (t *task) wanted() bool  { return !t.gone && !t.outgoing && scheduler.Wanted(t.Task) }
func (t *task) over() bool    { return api.Terminal(t.Status.State) }
func (t *task) running() bool { return t.Status.State == swarm.TaskStateRunning }

// serves reports whether stopping the task now would be noticed by clients.
func (t *task) serves() bool {
	return t.running() && !t.Unhealthy && t.DesiredState == swarm.TaskStateRunning
}

// plan decides what has to change for one service. It is idempotent: planning again
// after its changes were applied changes nothing.
func plan(in *input) *planner {
	p := &planner{input: in, bySlot: map[slotKey]*slot{}, requests: map[string]*scheduler.Request{}, expected: map[string][]uint16{}}
	p.oneOffs = &slot{slotKey: oneOffSlot}
	for _, t := range in.tasks {
		s := p.oneOffs
		if t.OneOff == nil {
			s = p.slot(keyOf(t))
		}
		s.add(&task{Task: t, before: t})
	}
	if in.settled != nil && !in.settled.until.IsZero() {
		p.replanAt(in.settled.until)
	}
	p.exclusive = p.needsLease()
	p.endLeases()
	if in.service == nil {
		p.removeSlots(p.slots)
		p.tidy()
		return p
	}
	p.followHold()
	if p.service.Settings().Stopped || api.Replicas(p.service.Spec.Mode) == 0 {
		p.rememberPorts()
	}
	p.adoptSchedule()
	p.adopt()
	p.evict()
	switch mode := modeOf(p.service); {
	case p.service.Settings().Stopped:
		p.stopService()
	case api.Job(mode):
		p.job()
	case p.held():
		p.keepPrevious()
	default:
		p.trimSlots()
		if api.Global(mode) {
			p.scaleGlobal()
		} else {
			p.scale()
		}
		p.update()
		p.restart()
	}
	p.handOverVolumes()
	p.promote()
	p.tidy()
	return p
}

// tidy ends a plan: it deals with what is no slot's task, and deletes what is not needed any more.
func (p *planner) tidy() {
	p.markOrphaned(p.slots...)
	p.reap()
	if len(p.oneOffs.tasks) > 0 {
		p.planOneOffs()
		p.markOrphaned(p.oneOffs)
		p.slots = append(p.slots, p.oneOffs)
	}
	p.dropRevisions()
}

func (p *planner) slot(k slotKey) *slot {
	s, ok := p.bySlot[k]
	if !ok {
		s = &slot{slotKey: k}
		p.bySlot[k] = s
		p.slots = append(p.slots, s)
	}
	return s
}

func (s *slot) add(t *task) { s.tasks = append(s.tasks, t) }

// wanted returns the tasks of a slot that should run: normally one, and two while a
// start-first update replaces one by the other. Outgoing tasks are not included.
func (s *slot) wanted() (tasks []*task) {
	for _, t := range s.tasks {
		if t.wanted() {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// split returns the slot's wanted task of the target revision, and that of another one.
// After trimSlots there is at most one of each.
func (s *slot) split(target string) (current, outdated *task) {
	for _, t := range s.tasks {
		switch {
		case !t.wanted():
		case t.Revision == target:
			current = t
		default:
			outdated = t
		}
	}
	return current, outdated
}

// filled returns the slots that have a wanted task.
func (p *planner) filled() (slots []*slot) {
	for _, s := range p.slots {
		for _, t := range s.tasks {
			if t.wanted() {
				slots = append(slots, s)
				break
			}
		}
	}
	return slots
}

// create adds a task to a slot, with desired state "ready". promote lets it run, in
// this same plan if nothing prevents that.
func (p *planner) create(s *slot, revision string) *task { return p.createAs(p.newID(), s, revision) }

func (p *planner) createAs(id string, s *slot, revision string) *task {
	t := &task{Task: &api.Task{
		Meta:         api.Meta{ID: id},
		ServiceID:    p.serviceID,
		Revision:     revision,
		Slot:         s.number,
		Home:         s.home,
		Iteration:    p.iteration(),
		MustListen:   p.mustListen(revision),
		DesiredState: swarm.TaskStateReady,
		Status:       swarm.TaskStatus{Timestamp: p.now, State: swarm.TaskStatePending, Message: "pending task scheduling"},
	}}
	s.add(t)
	return t
}

// stop ends a task; its record stays as the slot's history.
func (t *task) stop() { t.edit().DesiredState = swarm.TaskStateShutdown }

// replanAt requests another plan at a later time.
func (p *planner) replanAt(at time.Time) {
	if p.wake.IsZero() || at.Before(p.wake) {
		p.wake = at
	}
}

// edit returns the service for writing.
func (p *planner) edit() *api.Service {
	if p.changed == nil {
		p.changed = api.Clone(p.service)
		p.service = p.changed
	}
	return p.changed
}

// revision returns the revision of a task. Revisions in use are kept, so it exists
// unless the store is damaged; then the defaults apply.
func (p *planner) revision(t *task) *api.Revision {
	if r, ok := p.revisions[t.Revision]; ok {
		return r
	}
	return &api.Revision{}
}

// nodeLost reports whether a task's node has left the cluster or is down. A job waits for
// a node whose containers go on.
func (p *planner) nodeLost(t *task) bool {
	if t.NodeID == "" {
		return false
	}
	n := p.node(t.NodeID)
	return n == nil || n.Status.State == swarm.NodeStateDown && (t.Iteration == nil || !p.onlyDaemonAway(n))
}

// ended reports whether a task has certainly stopped for good.
func (p *planner) ended(t *task) bool {
	if t.Leased && t.NodeID != "" {
		return false
	}
	return t.over() || !t.wanted() && t.NodeID == "" || t.NodeID != "" && p.node(t.NodeID) == nil
}
