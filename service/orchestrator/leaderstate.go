package orchestrator

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// leaderState is the orchestrator's in-memory state while this manager is the leader. Only one goroutine uses it.
type leaderState struct {
	store *store.Store
	log   *zap.Logger
	// mayReturn returns an error if a service must not be rolled back automatically. onRollback is called in
	// the transaction of each automatic rollback. Both callbacks may be nil.
	mayReturn  func(v *store.View, s *api.Service) error
	onRollback func(tx *store.Tx, was, is *api.Service) error
	// dependencies is Config.Dependencies.
	dependencies func(v *store.View, stack string) map[string][]api.Dependency

	atOnce     int             // atOnce is the maximum number of replica slots that one plan for a service may open.
	dirty      map[string]bool // the services that need to be planned
	delayQueue delayQueue
	nodes      *scheduler.State
	leases     *leases
	global     map[string]bool // the IDs of global services
	// running holds, by task ID, when each task was first seen running. It contains only tasks that have
	// changed after they started; see runningSince.
	running map[string]time.Time
	future  futureTimes
	// slots holds, by service ID, the replica slots that the service's next plan must examine. For a service
	// without an entry, the next plan examines all slots.
	slots  map[string]*openSlots
	guests bool // some container attachments may be waiting for an IP address or may belong to removed nodes

	// homesChosen holds the IDs of the volumes that were assigned a home node in this round.
	homesChosen map[string]bool
	// apartGroups holds the anti-affinity groups that plans have read in this round, by api.ApartKey.
	apartGroups map[string][]apartMember
	// graphs holds the dependencies that plans have read in this round, by stack.
	graphs map[string]dependencyGraph
	// awaited holds the IDs of the dependents that a service's last plan waits for, and announced the announced updates.
	// The keys are service IDs.
	awaited   map[string][]string
	announced map[string]*announcement

	renewals *renewals
	removed  map[string]string // names of removed services that still have tasks, by ID
	// recovered is when this manager replaced the former managers in a disaster recovery. It is zero if there
	// was no recovery.
	recovered time.Time

	// waiting holds the services with tasks that have no node or no IP address yet. They are retried when
	// resources are freed, at most once per retryWaiting, because each retry may have to evaluate all nodes.
	waiting map[string]bool
	freed   bool
	tried   time.Time
}

const retryWaiting = time.Second

// waitingID is the delay queue key that stands for all waiting services.
const waitingID = ""

func newLeaderState(s *store.Store, log *zap.Logger) *leaderState {
	return &leaderState{
		store: s, log: log, atOnce: maxOpenedAtOnce,
		renewals: &renewals{}, removed: map[string]string{}, homesChosen: map[string]bool{}, future: futureTimes{},
		apartGroups: map[string][]apartMember{}, graphs: map[string]dependencyGraph{}, awaited: map[string][]string{},
	}
}

// rebuild reloads the whole leader state from the store.
func (t *leaderState) rebuild(v *store.View) {
	t.dirty, t.waiting, t.global, t.running = map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]time.Time{}
	t.slots, t.delayQueue, t.freed = map[string]*openSlots{}, delayQueue{}, false
	t.nodes, t.leases = scheduler.New(), newLeases(t.log)
	for n := range v.Networks.All() {
		t.leases.setNetwork(n)
	}
	for n := range v.Nodes.All() {
		t.nodes.SetNode(n)
	}
	for s := range v.Services.All() {
		t.dirty[s.ID] = true
		t.follow(s)
		t.leases.set(s.ID, vipLeases(s))
	}
	for r := range v.Revisions.All() {
		t.dirty[r.ServiceID] = true // The service may have been removed, leaving this revision to be deleted.
	}
	for task := range v.Tasks.All() {
		t.dirty[task.ServiceID] = true
		t.trackTask(v, nil, task)
	}
	for g := range v.ContainerAttachments.All() {
		t.leases.set(g.ID, attachmentLeases(g))
	}
	t.guests = true
	t.leases.resume(v)
}

// applyChanges updates the leader state with the store changes since the last round.
func (t *leaderState) applyChanges(v *store.View, dirty []store.Dirty) {
	for _, d := range dirty { // Apply nodes first, because the scheduler only counts tasks on nodes that it knows.
		if d.Kind == api.KindNode {
			t.applyNode(v, d.ID)
		}
	}
	for _, d := range dirty {
		switch d.Kind {
		case api.KindNetwork:
			t.applyNetwork(v, d.ID)
		case api.KindTask:
			t.applyTask(v, d)
		case api.KindService:
			t.applyService(v, d.ID)
			old, _ := d.Old.(*api.Service)
			t.markGroup(v, old)
			t.free(old != nil && old.Spec.Labels[api.ApartLabel] != "") // The service may have left its group.
		case api.KindContainerAttachment:
			t.applyAttachment(v, d.ID)
		case api.KindVolume:
			t.applyVolume(v, d)
		case api.KindCluster:
			t.applyCluster(v, d)
		}
	}
	// Mark the replica slots with tasks on changed nodes for replanning. Do this last, after the slots of
	// changed tasks have been marked.
	for _, d := range dirty {
		if d.Kind == api.KindNode {
			for task := range v.Tasks.By(store.ByNode, d.ID) {
				if slots := t.slots[task.ServiceID]; slots != nil {
					slots.open(task)
				}
			}
		}
	}
}

func (t *leaderState) free(freed bool) { t.freed = t.freed || freed }

func (t *leaderState) applyNode(v *store.View, id string) {
	if n, ok := v.Nodes.Get(id); ok {
		t.nodes.SetNode(n)
	} else {
		t.nodes.RemoveNode(id)
	}
	t.guests = true // The container attachments of a removed node must be deleted.
	t.leases.stale = true
	for task := range v.Tasks.By(store.ByNode, id) {
		t.dirty[task.ServiceID] = true
		t.trackTask(v, task, task)
	}
	maps.Copy(t.dirty, t.global)
	t.freed = true
}

// follow records global services, which must be planned again whenever a node changes.
func (t *leaderState) follow(s *api.Service) {
	if api.Global(s.Spec.Mode) {
		t.global[s.ID] = true
	}
}

func (t *leaderState) applyNetwork(v *store.View, id string) {
	if n, ok := v.Networks.Get(id); ok {
		t.leases.setNetwork(n)
	} else {
		t.leases.removeNetwork(id)
	}
	t.freed = true
}

func (t *leaderState) applyService(v *store.View, id string) {
	t.dirty[id] = true
	var held []lease
	if s, ok := v.Services.Get(id); ok {
		held = vipLeases(s)
		t.follow(s)
	} else {
		delete(t.global, id)
	}
	t.free(t.leases.set(id, held))
}

func (t *leaderState) applyTask(v *store.View, d store.Dirty) {
	old, _ := d.Old.(*api.Task)
	task, ok := v.Tasks.Get(d.ID)
	if ok {
		t.trackTask(v, old, task)
	} else {
		t.forget(d.ID)
	}
	if old != nil && old.Leased && (!ok || !task.Leased) {
		t.applyLeaseEnd(v, old)
	}
	var serviceID string
	switch {
	case old != nil:
		serviceID = old.ServiceID
	case ok:
		serviceID = task.ServiceID
	default:
		return // The task was created and deleted between two rounds.
	}
	t.dirty[serviceID] = true
	if slots := t.slots[serviceID]; slots != nil {
		slots.change(old, task)
	}
}

func (t *leaderState) applyCluster(v *store.View, d store.Dirty) {
	old, _ := d.Old.(*api.Cluster)
	if old != nil && historyLimit(old) == historyLimit(v.Cluster()) {
		return
	}
	for s := range v.Services.All() {
		t.dirty[s.ID] = true
	}
}

// trackTask updates the in-memory state for a task from the store. old is the previously tracked version of
// the task, or nil.
func (t *leaderState) trackTask(v *store.View, old, task *api.Task) {
	r, _ := v.Revisions.Get(task.Revision)
	t.free(t.nodes.SetTask(task, r))
	t.free(t.leases.set(task.ID, taskLeases(task)))
	if !scheduler.Wanted(task) {
		delete(t.running, task.ID)
	} else if old != nil && old != task && wantedAndRuns(old) {
		if _, ok := t.running[task.ID]; !ok {
			t.running[task.ID] = old.UpdatedAt
		}
	}
}

// runningSince returns when a task was first seen running, even if it has exited since. It returns zero if
// the task never ran or is no longer wanted. The map contains only tasks that have changed after they
// started, because a cluster may have a million running tasks.
func (t *leaderState) runningSince(v *store.View, id string) time.Time {
	if since, ok := t.running[id]; ok {
		return since
	}
	if task, ok := v.Tasks.Get(id); ok && wantedAndRuns(task) {
		return task.UpdatedAt
	}
	return time.Time{}
}

func wantedAndRuns(t *api.Task) bool {
	return scheduler.Wanted(t) && t.Status.State == swarm.TaskStateRunning && !t.WaitsForSidecar()
}

func (t *leaderState) forget(taskID string) {
	t.free(t.nodes.RemoveTask(taskID))
	t.free(t.leases.set(taskID, nil))
	delete(t.running, taskID)
}

// round plans all dirty services and commits the result.
func (t *leaderState) round(ctx context.Context, v *store.View, now time.Time) {
	for _, id := range t.delayQueue.due(now) {
		if id != waitingID {
			t.dirty[id] = true
		}
	}
	t.leases.begin(v)
	clear(t.homesChosen)
	clear(t.apartGroups)
	clear(t.graphs)
	t.assignAttachments(ctx, v)
	t.wakeWaiting(now)
	t.followRemoved(v)
	t.wakeDependencies()
	t.markGroups(v)
	t.renewals.prune(v)
	t.future.prune(now)
	ids := slices.Sorted(maps.Keys(t.dirty))
	clear(t.dirty)
	b := &batch{leader: t}
	for _, id := range ids {
		if ctx.Err() != nil {
			return
		}
		b.add(ctx, t.planService(v, id, now))
	}
	b.flush(ctx)
}

// wakeWaiting schedules the waiting services for planning if resources have been freed.
func (t *leaderState) wakeWaiting(now time.Time) {
	if !t.freed {
		return
	}
	if len(t.waiting)+len(t.leases.awaited) == 0 {
		t.freed = false
		return
	}
	if next := t.tried.Add(retryWaiting); next.After(now) {
		t.delayQueue.set(waitingID, next)
		return
	}
	t.freed, t.tried = false, now
	for id := range t.waiting {
		t.dirty[id] = true
	}
	for id := range t.leases.awaited {
		t.dirty[id] = true
	}
}

// planService plans one service, and assigns nodes and IP addresses to its tasks.
func (t *leaderState) planService(v *store.View, id string, now time.Time) []step {
	p := t.plan(v, id, now)
	t.delayQueue.set(id, p.wake)
	t.followDependents(p)
	delete(t.waiting, id)
	delete(t.leases.awaited, id)
	if p.service != nil {
		changed := p.changed != nil
		err := t.endpoint(v, p)
		if err == nil && !changed && p.changed != nil && len(p.slots) > batchSize {
			// Commit only the change to the service, and leave the tasks to the next plan. The service change
			// would invalidate all task steps that do not fit into the same transaction.
			delete(t.slots, id)
			return p.steps()[:1]
		}
		if err := t.allocate(v, p, err); err != nil {
			t.waiting[id] = true
		}
	}
	t.remember(v, p)
	return p.steps()
}

// maxOpenedAtOnce is the maximum number of slots that one plan opens, which limits its memory use. The next
// plan follows as soon as these slots are stored.
const maxOpenedAtOnce = 10_000

// input returns everything that a service's plan depends on, except for its tasks.
func (t *leaderState) input(v *store.View, id string, now time.Time) *input {
	s, _ := v.Services.Get(id)
	in := &input{
		serviceID: id, service: s, now: now, newID: api.NewID,
		revisions:    map[string]*api.Revision{},
		atOnce:       t.atOnce,
		history:      withinBudget(historyLimit(v.Cluster()), v.Tasks.Len()),
		node:         t.nodes.Node,
		nodes:        v.Nodes.All(),
		runningSince: func(id string) time.Time { return t.runningSince(v, id) },
		noticed:      func(future time.Time) time.Time { return t.future.noticed(future, now) },
		ports: func(spec *swarm.EndpointSpec) ([]swarm.PortConfig, error) {
			return PlanPorts(v, id, spec, s, nil, PortsOfStack(v, s))
		},
		refers: func(spec *swarm.ServiceSpec) error {
			if err := checkSpecReferences(v, spec); err != nil || t.mayReturn == nil {
				return err
			}
			return t.mayReturn(v, s)
		},
		takes:      t.taker(v, s),
		overbooked: t.nodes.Overbooked,
		leaseEnd:   func(task *api.Task) time.Time { return t.renewals.end(v, task) },
		namesakes:  t.namesakes(v, s),
		group:      t.groupOf(v, s, now),
		apart:      t.apartOf(v, s, now),
		recovered:  t.recovered,
	}
	if s != nil && (HasData(v) || RequestsHomes(s) || in.group != nil || s.AwaitsRestore) {
		in.pins = func(spec *swarm.ServiceSpec, slot int) pin { return pinOf(v, s, spec, slot) }
	}
	t.addStopOrder(v, in)
	for r := range v.Revisions.By(store.ByService, id) {
		in.revisions[r.ID] = r
	}
	return in
}

// taker returns the function that a plan uses to find out whether any node would accept a new task. All nodes
// are evaluated only once per revision, because the removal of another task affects only that task's node.
func (t *leaderState) taker(v *store.View, s *api.Service) func(r *api.Revision, gone *api.Task) string {
	type answer struct {
		q   scheduler.Request
		why string // "" if some node can accept one more task
		bad error
	}
	asked := map[string]answer{}
	return func(r *api.Revision, gone *api.Task) string {
		a, ok := asked[r.ID]
		if !ok {
			a.q, a.bad = request(v, r)
			if a.bad == nil {
				a.why = t.nodes.Refusal(a.q)
			}
			asked[r.ID] = a
		}
		switch pin := pinOf(v, s, &r.Spec, gone.Slot); {
		case a.bad != nil:
			return a.bad.Error()
		case pin.wait:
			return pin.refusal().Error()
		case pin.nodeID != "":
			return t.nodes.RefusalWithVolume(pin.restrict(v, a.q), gone)
		case gone.Home == "" && a.why == "":
			return ""
		}
		own := t.nodes.RefusalToReplace(a.q, gone)
		if own == "" || gone.Home != "" { // A task of a global service can run on only one node.
			return own
		}
		return a.why
	}
}

// defaultHistory is the default task history limit, which is the same as in Swarm.
const defaultHistory = 5

func historyLimit(c *api.Cluster) int {
	if c == nil || c.Spec.Orchestration.TaskHistoryRetentionLimit == nil {
		return defaultHistory
	}
	limit := *c.Spec.Orchestration.TaskHistoryRetentionLimit
	if limit < 0 || limit > api.MaxHistory {
		return api.MaxHistory
	}
	return int(limit)
}

// historyBudget is the total number of tasks above which task history is reduced, so that finished tasks do
// not slow the cluster down.
const historyBudget = 200_000

// withinBudget returns how many tasks to keep per slot. This is the configured limit, or 1 if the cluster has
// more than historyBudget tasks in total.
func withinBudget(limit, tasks int) int {
	if tasks > historyBudget && (limit < 0 || limit > 1) {
		return 1
	}
	return limit
}
