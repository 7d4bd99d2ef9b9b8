package orchestrator

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// allocate assigns nodes and IP addresses to a service's tasks. If failed is set, the service's virtual IPs
// could not be allocated, and no task is placed. A task that cannot be placed gets the reason in its status.
// A non-nil error means that something is still unallocated.
func (t *leaderState) allocate(v *store.View, p *planner, failed error) error {
	passes := map[string]*placer{}
	t.stopPlanned(p)
	if p.sidecars.awaitsSidecars() {
		return failed
	}
	if t.awaitsNearTarget(v, p.service, p.now) {
		p.replanAt(p.now.Add(nearRetry))
		t.delayQueue.set(p.serviceID, p.wake)
		return failed
	}
	unplaced := t.reserveForSidecars(v, p)
	for s := range emptySlotsFirst(p.slots) {
		if p.awaitsConfirmation(s) {
			continue
		}
		for _, task := range s.wanted() {
			if task.NodeID != "" || task.over() || p.backingOff(task) || task.awaitsItsTurn() {
				continue
			}
			pl, ok := passes[task.Revision]
			if !ok {
				pl = t.placer(v, p, task.Revision, failed)
				passes[task.Revision] = pl
			}
			if err := pl.place(p, task); err != nil {
				unplaced = errors.Join(unplaced, err)
			}
		}
	}
	return errors.Join(failed, unplaced)
}

// emptySlotsFirst iterates first over the slots without a running task. If IP addresses or resources are scarce, they must
// not go to the replacement of a task that still serves.
func emptySlotsFirst(slots []*slot) iter.Seq[*slot] {
	runs := func(t *task) bool { return t.Status.State == swarm.TaskStateRunning }
	return func(yield func(*slot) bool) {
		for _, hasRunning := range []bool{false, true} {
			for _, s := range slots {
				if slices.ContainsFunc(s.tasks, runs) == hasRunning && !yield(s) {
					return
				}
			}
		}
	}
}

// stopPlanned tells the scheduler which tasks a plan stops, so that they no longer block other tasks of the
// service from their nodes. If a step turns out to be outdated, revert undoes this.
func (t *leaderState) stopPlanned(p *planner) {
	for _, s := range p.slots {
		for _, task := range s.tasks {
			if task.before != nil && scheduler.Wanted(task.before) && !scheduler.Wanted(task.Task) {
				t.free(t.nodes.SetTask(task.Task, p.revisions[task.Revision]))
			}
		}
	}
}

// placementView tells the placer what a plan means for the choice of nodes.
type placementView struct {
	*serviceView
	progress *rolloutView
}

// leaving counts, per node, the tasks that run only until their replacements are running. These are tasks on
// drained nodes and the old tasks of a start-first update.
func (p *placementView) leaving() map[string]int {
	count := map[string]int{}
	if p.settled != nil {
		count = maps.Clone(p.settled.leaving)
	}
	for _, s := range p.slots {
		current, old := s.split(p.service.Revision)
		for _, t := range s.tasks {
			replaced := t == old && current != nil && !current.over() && !p.backingOff(current) && !p.besideRun(current, old)
			if (replaced || t.outgoing) && !t.over() {
				count[t.NodeID]++
			}
		}
	}
	return count
}

// placer schedules the tasks of one revision.
type placer struct {
	term     *leaderState
	pass     *scheduler.Pass
	networks []wantedNetwork
	inPlace  *inPlace // nil until a task cannot be scheduled normally
	err      error    // the reason why no task of this revision can be placed
	// awaitsAddress is true once freeAddresses has decided whether an old task stops.
	awaitsAddress bool
}

const (
	// nodeFailureLimit is how many tasks of a revision must fail on a node before the scheduler prefers other
	// nodes. The node itself may be the cause, for example if it cannot pull the image. Two failures could
	// still be a coincidence.
	nodeFailureLimit = 3
	// nodeFailureWindow is how long task failures count against a node. The value is the same as in Swarm.
	nodeFailureWindow = 5 * time.Minute
)

// failuresByNode returns the number of recent task failures of a revision for each node that has reached
// nodeFailureLimit.
func (p *placementView) failuresByNode(revision string) map[string]int {
	count := map[string]int{}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			failed := t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
			if failed && t.Revision == revision && p.now.Sub(t.Status.Timestamp) < nodeFailureWindow {
				count[t.NodeID]++
			}
			if p.notRenewed(t) {
				count[t.NodeID] += nodeFailureLimit
			}
		}
	}
	maps.DeleteFunc(count, func(_ string, n int) bool { return n < nodeFailureLimit })
	return count
}

func (t *leaderState) placer(v *store.View, p *planner, revision string, err error) *placer {
	pl := &placer{term: t, err: err}
	if pl.err != nil {
		return pl
	}
	r := p.revisions[revision]
	if r == nil {
		pl.err = errors.New("the task's revision of the service is missing")
		return pl
	}
	req, err := request(v, r)
	if err != nil {
		pl.err = err
		return pl
	}
	req.Avoid, req.Leaving = p.placing.failuresByNode(revision), p.placing.leaving()
	pl.pass = t.nodes.Pass(req)
	pl.networks, pl.err = networksOf(v, &r.Spec)
	return pl
}

// place assigns a node and IP addresses to a task, or records in the task's status why that is not possible.
func (pl *placer) place(p *planner, t *task) error {
	pin := p.pin(t)
	spot, err := pl.find(p, t, pin)
	if err != nil {
		if t.Status.Err != err.Error() && !errors.Is(err, errVolumeWait) && !errors.Is(err, errGroupWait) {
			status := swarm.TaskStatus{Timestamp: p.now, State: swarm.TaskStatePending, Message: "pending task scheduling", Err: err.Error()}
			t.edit().SetStatus(status, cmp.Or(api.ErrorReason(err), &api.Reason{Code: api.ReasonUnschedulable}))
		}
		return err
	}
	n := t.edit()
	n.NodeID, n.Networks, n.Generic = spot.nodeID, spot.networks, spot.generic
	n.Status.Timestamp, n.Status.State, n.Status.Message = p.now, swarm.TaskStateAssigned, "scheduler assigned task to node"
	if !inBackoff(n) {
		n.ClearError()
	}
	mayConvert := t.Data().MayConvert
	pl.claim(t, pin)
	v := pl.term.leases.view
	n.SetData(api.TaskData{HostPaths: pin.taskHostPaths(), Hostname: p.placing.stableHostname(v, t, pin), Files: taskFiles(v, &p.revision(t).Spec)})
	t.setMayConvert(mayConvert)
	t.markOneWriter(pin)
	t.reserve(spot.forSidecars)
	return nil
}

// placement holds what the scheduler assigns to a task: a node, IP addresses and generic resources.
type placement struct {
	nodeID      string
	networks    []api.Attachment
	generic     []swarm.GenericResource
	forSidecars api.Reservation
}

func (pl *placer) find(p *planner, t *task, pin pin) (s placement, err error) {
	if pl.err != nil {
		return s, pl.err
	}
	heldOn := HeldOn(pl.term.leases.view, t.Task)
	withFiles := p.placing.nodeOfFiles(pl.term.leases.view, t)
	if withFiles == "" {
		withFiles = cmp.Or(pin.nodeOfLogs(), nodeOfReadPath(pl.term.leases.view, p.service))
	}
	ofMember := pl.nodeOfMember(t)
	switch withSidecars := p.placing.nodeOfSidecars(t); {
	case isSidecar(&p.revision(t).Spec):
		s.nodeID, err = pl.placeSidecar(p, t, pin)
	case p.service != nil && p.service.AwaitsRestore:
		err = pin.refusal()
	case t.Home != "":
		s.nodeID = t.Home
		s.generic, err = pl.pass.PlaceOn(t.Task)
	case pin.wait || len(pin.volumes) > 0 || pin.awaitsChoice(pl.term.homesChosen):
		s.nodeID, s.generic, err = pl.placeWithData(t, pl.preferNode(pin, withFiles))
	case heldOn != "":
		s.nodeID = heldOn
		s.generic, err = pl.placeHeld(t, heldOn)
	case ofMember != "":
		s.nodeID = ofMember
		s.generic, err = pl.placeOnOwnNode(t, ofMember)
	case pl.fitsOn(withSidecars):
		s.nodeID = withSidecars
		s.generic, err = pl.placeOn(t, withSidecars)
	case pl.fitsOn(withFiles):
		s.nodeID = withFiles
		s.generic, err = pl.placeOn(t, withFiles)
	default:
		s.nodeID, s.generic, err = pl.pass.Place(t.Task)
	}
	chosen := s.nodeID
	if err != nil {
		chosen = ""
	}
	if instead, ok := pl.placeInstead(p, t, pin, chosen); ok {
		s, err = instead, nil
	}
	s.forSidecars = pl.pass.Request().ForSidecars
	if err != nil {
		if before, ok := pl.placeWithPreviousSidecars(p, t, pin); ok {
			s, err = before, nil
		}
	}
	if err != nil {
		return s, err
	}
	if s.networks, err = pl.term.leases.attach(t.ID, pl.networks); err != nil {
		pl.term.nodes.RemoveTask(t.ID)
		pl.freeAddresses(p, t, pin)
	}
	node, _ := pl.term.leases.view.Nodes.Get(s.nodeID)
	for i, at := range s.networks {
		s.networks[i].Dual = pl.term.leases.networks[at.NetworkID].Dual(node)
	}
	return s, err
}

// endpoint updates a service's Endpoint.Spec and virtual IPs to match its spec. A virtual IP that is still
// needed changes only if the spec asks for another one.
func (t *leaderState) endpoint(v *store.View, p *planner) error {
	s := p.service
	want := swarm.EndpointSpec{}
	if s.Spec.EndpointSpec != nil {
		want = *s.Spec.EndpointSpec
	}
	if want.Mode == "" {
		want.Mode = swarm.ResolutionModeVIP
	}
	if !sameEndpoint(s.Endpoint.Spec, want) {
		p.edit().Endpoint.Spec = want
	}
	var networks []wantedNetwork
	if want.Mode == swarm.ResolutionModeVIP {
		var err error
		if networks, err = networksOf(v, &s.Spec); err != nil {
			return fmt.Errorf("allocate virtual IPs: %w", err)
		}
	}
	vips, err := t.leases.vips(s, networks)
	if err != nil {
		return fmt.Errorf("allocate virtual IPs: %w", err)
	}
	if len(vips) != len(s.Endpoint.VirtualIPs) || len(vips) > 0 && !reflect.DeepEqual(vips, s.Endpoint.VirtualIPs) {
		p.edit().Endpoint.VirtualIPs = vips
	}
	return nil
}

// sameEndpoint compares two endpoint specs. A nil port list equals an empty list, because encoding turns one
// into the other.
func sameEndpoint(a, b swarm.EndpointSpec) bool {
	return a.Mode == b.Mode && (len(a.Ports) == 0 && len(b.Ports) == 0 || reflect.DeepEqual(a.Ports, b.Ports))
}
