package forecast

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// idealNodes stands in for the remaining nodes. They prepare, start and stop tasks at once, if they can get the image.
type idealNodes struct {
	loss *outcome
	fork *store.Store
	feed *store.Feed
	// pending has the IDs of the tasks that were starting or stopping at the time of the loss.
	pending []string
	// completes has the IDs of the services whose task on the lost node had completed, as a sidecar for setup does.
	completes map[string]bool
}

func newIdealNodes(fork *store.Store, loss *outcome) *idealNodes {
	n := &idealNodes{loss: loss, fork: fork, feed: fork.Watch(api.KindTask), completes: map[string]bool{}}
	v, _, _ := n.feed.TakeView()
	for t := range v.Tasks.By(store.ByNode, loss.nodeID) {
		if t.DesiredState == swarm.TaskStateRunning && t.Status.State == swarm.TaskStateComplete && loss.effects[t.ServiceID] == nil {
			n.completes[t.ServiceID] = true
		}
	}
	for id := range loss.effects {
		for t := range v.Tasks.By(store.ByService, id) {
			if t.Failures == 0 && n.nextState(v, t) != t.Status.State {
				n.pending = append(n.pending, t.ID)
			}
		}
	}
	return n
}

// report stores the new states of the tasks that have changed since the last call.
func (n *idealNodes) report(ctx context.Context, now time.Time) error {
	v, dirty, _ := n.feed.TakeView()
	ids := n.pending
	n.pending = nil
	for _, d := range dirty {
		ids = append(ids, d.ID)
	}
	return n.fork.UpdateEach(ctx, ids, func(tx *store.Tx, id string) error {
		t, ok := tx.Tasks.Get(id)
		if !ok || n.nextState(v, t) == t.Status.State {
			return nil
		}
		t = api.Clone(t)
		t.SetStatus(swarm.TaskStatus{Timestamp: now, State: n.nextState(v, t)}, nil)
		return tx.Put(t)
	})
}

func (n *idealNodes) nextState(v *store.View, t *api.Task) swarm.TaskState {
	switch state := t.Status.State; {
	case api.Terminal(state) || !api.Before(state, t.DesiredState) || !isUp(v, t.NodeID):
		return state
	case api.Terminal(t.DesiredState):
		return swarm.TaskStateShutdown
	case n.loss.losesImage(t.ServiceID):
		return state
	case t.DesiredState == swarm.TaskStateRunning && n.completes[t.ServiceID]:
		return swarm.TaskStateComplete
	}
	return t.DesiredState
}

// losesImage reports whether only the lost node has the image of a service.
func (o *outcome) losesImage(serviceID string) bool { return o.soleImageHolders[serviceID] == o.nodeID }
