package orchestrator

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// input holds everything that the plan for one service depends on.
type input struct {
	serviceID string
	service   *api.Service // nil if the service has been removed
	tasks     []*api.Task
	// settled summarizes the slots whose tasks are omitted because planning them would change nothing. If it
	// is nil, tasks contains the tasks of all slots.
	settled   *settledSlots
	revisions map[string]*api.Revision // the service's revisions, keyed by ID
	node      func(id string) *api.Node
	nodes     func(yield func(*api.Node) bool) // iterates over all nodes, for decisions that need every node
	// runningSince returns when a task was first seen running, even if it has exited since. It returns zero
	// if the task never ran.
	runningSince func(taskID string) time.Time
	// noticed returns when the leader first saw that a stored time lies in the future; see futureTimes.
	noticed func(future time.Time) time.Time
	// ports returns the ports that the service would publish with another spec; see
	// PlanPorts.
	ports func(*swarm.EndpointSpec) ([]swarm.PortConfig, error)
	// refers returns an error if a spec refers to an object that does not exist.
	refers func(*swarm.ServiceSpec) error
	// takes returns the reason why no node would accept a new task of a revision, assuming that the existing
	// task in the parameter "gone" is removed first. It returns "" if some node would accept the task. If the
	// function is nil, every task is accepted.
	takes func(r *api.Revision, gone *api.Task) string
	// overbooked reports whether a task's node has also promised a resource that the task needs to other
	// tasks; see scheduler.State.Overbooked. If the function is nil, no node is overbooked.
	overbooked func(taskID string, maxPerNode int) bool
	// pins returns the placement requirements that a spec's volumes impose on the tasks in a slot. It is nil
	// if no volume has a home node.
	pins func(spec *swarm.ServiceSpec, slot int) pin
	// leaseEnd returns when the lease of a task expires unless it is renewed.
	leaseEnd  func(*api.Task) time.Time
	namesakes []namesake
	group     *group      // nil if the service is in no group of sidecars
	apart     *apartInput // nil if the service is in no anti-affinity group
	// dependents reads the tasks of the services that depend on this one. It is nil for a service without a stack.
	dependents        func() []dependentTask
	isLastHealthyTask func(taskID string) bool
	// These fields are set while a deployment has announced an update of the service; see earlystop.go. announcedAfter is the
	// ID of the rollout before that update, and dueTask is the ID of the task to stop now.
	announcedAfter, dueTask string
	early                   earlyStop
	// recovered is when this manager replaced the former managers in a disaster recovery. It is zero if there
	// was no recovery.
	recovered time.Time

	atOnce  int // the maximum number of slots that one plan may open
	history int // how many tasks to keep per slot, including finished tasks; a negative value keeps all
	now     time.Time
	newID   func() string
}

// serviceView answers questions about a service, its tasks and their nodes, as the plan has left them so far. Its
// methods change no task and no service. Those that find a wait note its end with replanAt.
type serviceView struct {
	*input
	slots  []*slot
	bySlot map[slotKey]*slot
	// oneOffs is the pseudo-slot that holds the service's one-off tasks, which are never counted as replicas,
	// updated or restarted.
	oneOffs *slot
	// rollout is the service's current rollout, or a zero value. Only rollouts.go changes it.
	rollout *api.Rollout
	wake    time.Time // when to plan again even if nothing changes; zero means never
	// fenced is true if the service or any of its tasks needs a lease; see fencing.go. exclusive is true if only one
	// of these tasks may hold a lease at a time; see exclusive.go.
	fenced, exclusive bool
	// run is the number of the job run that is being planned. nil means the latest run.
	run      *uint64
	requests map[string]*scheduler.Request
	// listened holds the ports that the service's tasks listen on. expected holds the ports that new tasks
	// must listen on, by revision. See mustListen.
	listened []uint16
	expected map[string][]uint16
}

// filled returns the slots that have a task that should run.
func (p *serviceView) filled() (slots []*slot) {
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

// replanAt requests that the service be planned again at the given time.
func (p *serviceView) replanAt(at time.Time) {
	if p.wake.IsZero() || at.Before(p.wake) {
		p.wake = at
	}
}

// revision returns a task's revision. Revisions are kept while they are in use, so the revision exists unless
// the store is damaged. In that case it returns an empty revision, so that the defaults apply.
func (p *serviceView) revision(t *task) *api.Revision {
	if r, ok := p.revisions[t.Revision]; ok {
		return r
	}
	return &api.Revision{}
}

// nodeLost reports whether a task's node has left the cluster or is down. For a job's task, a node does not
// count as lost while only its daemon is down and its containers keep running.
func (p *serviceView) nodeLost(t *task) bool {
	if t.NodeID == "" {
		return false
	}
	n := p.node(t.NodeID)
	return n == nil || n.Status.State == swarm.NodeStateDown && (t.Iteration == nil || !p.onlyDaemonDown(n))
}

// ended reports whether a task has definitely and permanently stopped.
func (p *serviceView) ended(t *task) bool {
	if t.Leased && t.NodeID != "" {
		return false
	}
	return t.over() || !t.wanted() && t.NodeID == "" || t.NodeID != "" && p.node(t.NodeID) == nil
}

// stopping reports whether a task was told to stop and may still be running. It returns false for a task on a
// node that is down, because that node cannot report the exit.
func (p *serviceView) stopping(t *task) bool {
	return !t.gone && !t.outgoing && !t.wanted() && !p.ended(t) && !p.nodeLost(t)
}

// unschedulable reports whether no node accepts a task.
func (p *serviceView) unschedulable(t *task) bool {
	return t.NodeID == "" && t.Status.Err != "" && !inBackoff(t.Task)
}

func (p *serviceView) mayStay(t *task) bool {
	n := p.node(t.NodeID)
	return n != nil && n.Status.State != swarm.NodeStateDown && scheduler.Eligible(n, p.request(t.Revision)) && p.withData(t) &&
		!p.displaced(t)
}

// request returns the scheduling requirements of a revision, parsed once for all its tasks. Parse errors are
// ignored, so that they do not stop tasks that are already running.
func (p *serviceView) request(revision string) *scheduler.Request {
	q, ok := p.requests[revision]
	if ok {
		return q
	}
	q = &scheduler.Request{}
	if r := p.revisions[revision]; r != nil {
		*q, _ = scheduler.NewRequest(r)
	}
	p.requests[revision] = q
	return q
}

// config returns the service's update settings, or its rollback settings during a rollback, with defaults filled in.
func (p *serviceView) config() swarm.UpdateConfig {
	spec := p.service.Spec.UpdateConfig
	if p.rollingBack() {
		spec = p.service.Spec.RollbackConfig
	}
	c := swarm.UpdateConfig{Parallelism: defaultParallelism}
	if spec != nil {
		c = *spec
	}
	if c.Monitor == 0 {
		c.Monitor = defaultMonitor
	}
	c.FailureAction = cmp.Or(c.FailureAction, swarm.UpdateFailureActionPause)
	c.Order = cmp.Or(c.Order, swarm.UpdateOrderStopFirst)
	if p.group != nil && p.group.stopsFirst {
		c.Order = swarm.UpdateOrderStopFirst
	}
	if replicas, ok := p.wouldStopAllAtOnce(c); ok {
		c.Parallelism = replicas - 1
	}
	// An update of an exclusive service stops all old tasks first. This also applies to the update that
	// removes the exclusive label, because all new tasks wait for the task that holds the lease.
	if p.exclusive {
		c.Order, c.Parallelism = swarm.UpdateOrderStopFirst, 0
	}
	return c
}

func (p *serviceView) rollingBack() bool {
	return p.rollout.Kind == api.RolloutRollback
}

// paused reports whether an update or a rollback was paused.
func (p *serviceView) paused() bool {
	return p.rollout.Paused()
}

// updating reports whether a rolling update or a rollback is in progress.
func (p *serviceView) updating() bool {
	return p.rollout.InProgress()
}

// completedAsExpected reports whether a task exited successfully and its restart policy does not expect it to keep running.
func (p *serviceView) completedAsExpected(t *task) bool {
	if t.Status.State != swarm.TaskStateComplete || p.mustKeepRunning(t) {
		return false
	}
	return policyOf(p.revision(t)).condition != swarm.RestartPolicyConditionAny
}
