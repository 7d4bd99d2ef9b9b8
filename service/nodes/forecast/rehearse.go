package forecast

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

const (
	// forever is the downtime of a service that does not run again within the horizon.
	forever = time.Duration(math.MaxInt64)
	horizon = 12 * time.Hour
	// exactJumps is how often the clock jumps exactly to the next time that a planner asks for. Later jumps add at least a
	// tenth to the elapsed time, so that a planner that polls cannot make a rehearsal long.
	exactJumps = 40
	// maxRounds limits the plans at one moment. A failover takes about ten.
	maxRounds = 100
)

// outcome is the result of losing one node.
type outcome struct {
	*cluster
	nodeID string
	// effects has the services that lose a task, by ID.
	effects map[string]*effect
	after   *store.View
}

// effect is what the loss of a node does to one service.
type effect struct {
	wanted   int // the number of tasks that should run again
	missing  int
	downtime time.Duration
}

// rehearsal is an outcome while it is being found.
type rehearsal struct {
	*outcome
	fork     *store.Store
	clock    time.Time
	services *orchestrator.Rehearsal
	volumes  *volumes.Rehearsal
	nodes    *idealNodes
}

// rehearse returns what would happen if a node were lost now.
func (cl *cluster) rehearse(ctx context.Context, nodeID string) (*outcome, error) {
	o := &outcome{cluster: cl, nodeID: nodeID, effects: map[string]*effect{}, after: cl.view}
	if cl.isNeededForQuorum(nodeID) {
		o.loseQuorum()
		return o, nil
	}
	r := &rehearsal{outcome: o}
	if err := r.play(ctx); err != nil {
		return nil, fmt.Errorf("predict the loss of node %s: %w", cl.survey.Nodes.Name(nodeID), err)
	}
	return o, nil
}

// loseQuorum records the effects of a loss after which no planner runs, and no lease is renewed.
func (o *outcome) loseQuorum() {
	stops := func(t *api.Task) bool { return t.NodeID == o.nodeID || orchestrator.MayStillRun(t) }
	for s := range o.visible.Services.All() {
		if e := o.watch(s); e != nil {
			e.record(len(slices.DeleteFunc(servingTasks(o.view, s.ID), stops)), 0)
		}
	}
}

// watch adds an effect for a service that is available now, and returns it. It returns nil for any other service.
func (o *outcome) watch(s *api.Service) *effect {
	if o.effects[s.ID] != nil || !keepsRunning(s) {
		return o.effects[s.ID]
	}
	slots := map[int]bool{} // All tasks of a global service have the same slot, and are not expected to be replaced.
	for _, t := range servingTasks(o.view, s.ID) {
		slots[t.Slot] = true
	}
	if len(slots) > 0 || wakesOnRequest(s) {
		o.effects[s.ID] = &effect{wanted: max(len(slots), 1), downtime: forever}
	}
	return o.effects[s.ID]
}

// record notes how many tasks of the service run at some time after the loss.
func (e *effect) record(running int, elapsed time.Duration) {
	e.missing = max(e.wanted-running, 0)
	if running > 0 {
		e.downtime = min(e.downtime, elapsed)
	}
}

func (r *rehearsal) play(ctx context.Context) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	r.countTasks(0)
	for jumps := 0; ; jumps++ {
		wake, err := r.planUntilIdle(ctx)
		if err != nil {
			return err
		}
		elapsed := r.clock.Sub(r.now)
		if missing := r.countTasks(elapsed); missing == 0 || wake.Sub(r.now) > horizon {
			return nil
		}
		step := max(wake.Sub(r.clock), time.Millisecond)
		if jumps >= exactJumps {
			step = max(step, elapsed/10)
		}
		r.clock = r.clock.Add(step)
	}
}

// begin forks the store, and declares the node down.
func (r *rehearsal) begin(ctx context.Context) error {
	node, _ := r.view.Nodes.Get(r.nodeID) // The ID comes from the same view.
	r.clock = r.now.Add(session.DetectionTime(r.view, node, r.now))
	r.fork = store.Fork(r.view, func() time.Time { return r.clock })
	loss := volumes.NodeLoss{NodeID: r.nodeID, At: r.now, HostPaths: r.hostPaths}
	lastRenewal := r.now
	if r.nodeID == r.leader {
		loss.Leading, lastRenewal = r.clock, r.clock // A new leader assumes that all leases were just renewed.
	}
	r.services = orchestrator.NewRehearsal(r.fork, r.nodeID, lastRenewal)
	r.volumes = volumes.NewRehearsal(r.fork, loss)
	for t := range r.view.Tasks.By(store.ByNode, r.nodeID) {
		if s, ok := r.view.Services.Get(t.ServiceID); ok && t.Expected() && !wakesOnRequest(s) {
			r.watch(s)
		}
	}
	r.nodes = newIdealNodes(r.fork, r.outcome)
	if err := r.wakeServices(ctx); err != nil {
		return err
	}
	node = api.Clone(node)
	node.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown, Addr: node.Status.Addr}, r.clock)
	return r.fork.Update(ctx, func(tx *store.Tx) error { return tx.Put(node) })
}

// wakeServices gives a replica to each sleeping service with data on the lost node, as its next request would.
func (r *rehearsal) wakeServices(ctx context.Context) error {
	var ids []string
	for _, u := range r.survey.Volumes {
		if u.Home != r.nodeID || u.Logs {
			continue
		}
		for _, user := range u.Users {
			if s := r.view.MainOf(user); wakesOnRequest(s) && r.effects[s.ID] == nil {
				r.watch(s)
				ids = append(ids, s.ID)
			}
		}
	}
	return r.fork.UpdateEach(ctx, ids, func(tx *store.Tx, id string) error {
		s, _ := tx.Services.Get(id)
		s = api.Clone(s)
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		return tx.Put(s)
	})
}

// planUntilIdle lets the planners and the nodes act until they all wait. It returns the end of the first wait.
func (r *rehearsal) planUntilIdle(ctx context.Context) (wake time.Time, err error) {
	for range maxRounds {
		before := r.fork.View().Index
		ofServices := r.services.Round(ctx, r.clock)
		ofVolumes, err := r.volumes.Round(ctx, r.clock)
		if err != nil {
			return wake, err
		}
		if err := r.nodes.report(ctx, r.clock); err != nil {
			return wake, err
		}
		waits := []time.Time{ofServices, ofVolumes, r.now.Add(2 * horizon)}
		wake = slices.MinFunc(slices.DeleteFunc(waits, time.Time.IsZero), time.Time.Compare)
		if ctx.Err() != nil || r.fork.View().Index == before && wake.After(r.clock) {
			break
		}
	}
	return wake, ctx.Err()
}

// countTasks updates the effects from the fork, and returns the number of tasks that are still missing.
func (r *rehearsal) countTasks(elapsed time.Duration) (missing int) {
	r.after = r.fork.View()
	for id, e := range r.effects {
		if elapsed == 0 || e.missing > 0 {
			e.record(len(servingTasks(r.after, id)), elapsed)
			missing += e.missing
		}
	}
	return missing
}
