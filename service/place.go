package service

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/scheduler"
)

// allocate assigns a node and addresses to the tasks of a service, unless its virtual
// addresses failed. A task that gets none has the reason in its status; the error means
// that something is still missing.
func (t *leaderState) allocate(v *store.View, p *planner, failed error) error {
	passes := map[string]*placer{}
	t.stopPlanned(p)
	for _, s := range p.slots {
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
				failed = errors.Join(failed, err)
			}
		}
	}
	return failed
}

// stopPlanned tells the scheduler which tasks a plan stops: they no longer keep others of the
// service from their nodes. If a step turns out to be outdated, revert takes that back.
func (t *leaderState) stopPlanned(p *planner) {
	for _, s := range p.slots {
		for _, task := range s.tasks {
			if task.before != nil && scheduler.Wanted(task.before) && !scheduler.Wanted(task.Task) {
				t.free(t.nodes.SetTask(task.Task, p.revisions[task.Revision]))
			}
		}
	}
}

// leaving counts, by node, the tasks that run only until others of their slots do: those on
// drained nodes, and the old ones of a start-first update.
func (p *planner) leaving() map[string]int {
	count := map[string]int{}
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

// placer places the tasks of one revision.
type placer struct {
	term     *leaderState
	pass     *scheduler.Pass
	networks []wantedNetwork
	err      error // why none of them can be placed
}

const (
	// nodeFailureLimit is how many tasks of a revision must fail on a node before
	// others are preferred: the cause may be the node, for example an image that it
	// cannot pull. Two failures may be chance.
	nodeFailureLimit = 3
	// nodeFailureWindow is how long such failures count. It is Swarm's value.
	nodeFailureWindow = 5 * time.Minute
)

// failuresByNode counts the failures of a revision on each node that reached the limit.
func (p *planner) failuresByNode(revision string) map[string]int {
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
	req.Avoid, req.Leaving = p.failuresByNode(revision), p.leaving()
	pl.pass = t.nodes.Pass(req)
	pl.networks, pl.err = networksOf(v, &r.Spec)
	return pl
}

// place assigns a node and addresses to a task, or records why there are none.
func (pl *placer) place(p *planner, t *task) error {
	pin := p.pin(t)
	spot, err := pl.find(t, pin)
	if err != nil {
		if t.Status.Err != err.Error() && !errors.Is(err, errVolumeWait) {
			t.edit().Status = swarm.TaskStatus{
				Timestamp: p.now, State: swarm.TaskStatePending, Message: "pending task scheduling", Err: err.Error(),
			}
		}
		return err
	}
	n := t.edit()
	n.NodeID, n.Networks, n.Generic = spot.nodeID, spot.networks, spot.generic
	n.Status.Timestamp, n.Status.State, n.Status.Message = p.now, swarm.TaskStateAssigned, "scheduler assigned task to node"
	if !inBackoff(n) {
		n.Status.Err = ""
	}
	pl.claim(t, pin)
	return nil
}

// placement is where a task goes: a node, addresses, generic resources.
type placement struct {
	nodeID   string
	networks []api.Attachment
	generic  []swarm.GenericResource
}

func (pl *placer) find(t *task, pin pin) (s placement, err error) {
	if pl.err != nil {
		return s, pl.err
	}
	switch {
	case t.Home != "":
		s.nodeID = t.Home
		s.generic, err = pl.pass.PlaceOn(t.Task)
	case pin.wait || len(pin.volumes) > 0:
		s.nodeID, s.generic, err = pl.placeWithData(t, pin)
	default:
		s.nodeID, s.generic, err = pl.pass.Place(t.Task)
	}
	if err != nil {
		return s, err
	}
	if s.networks, err = pl.term.leases.attach(t.ID, pl.networks); err != nil {
		pl.term.nodes.RemoveTask(t.ID)
	}
	node, _ := pl.term.leases.view.Nodes.Get(s.nodeID)
	for i, at := range s.networks {
		s.networks[i].Dual = pl.term.leases.networks[at.NetworkID].Dual(node)
	}
	return s, err
}

// endpoint updates Endpoint.Spec and the virtual addresses to the spec. An address that
// is still wanted never changes.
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
			return fmt.Errorf("allocate virtual addresses: %w", err)
		}
	}
	vips, err := t.leases.vips(s, networks)
	if err != nil {
		return fmt.Errorf("allocate virtual addresses: %w", err)
	}
	if len(vips) != len(s.Endpoint.VirtualIPs) || len(vips) > 0 && !reflect.DeepEqual(vips, s.Endpoint.VirtualIPs) {
		p.edit().Endpoint.VirtualIPs = vips
	}
	return nil
}

// sameEndpoint compares two specs. No list of ports and an empty one are equal:
// encoding turns one into the other.
func sameEndpoint(a, b swarm.EndpointSpec) bool {
	return a.Mode == b.Mode && (len(a.Ports) == 0 && len(b.Ports) == 0 || reflect.DeepEqual(a.Ports, b.Ports))
}
