package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// TestHelloWhileLeaving: what a node reports last does not undo its leaving, which "node rm" waits for.
func TestHelloWhileLeaving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 2)
		w.change("w1", func(n *api.Node) {
			n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown, Message: api.NodeLeft}, time.Now())
		})
		for _, want := range []swarm.NodeState{swarm.NodeStateDown, swarm.NodeStateReady} {
			err := w.hello(t.Context(), "w1", usual, &Hello{})
			if n, _ := w.store.View().Nodes.Get("w1"); n.Status.State != want || (err == nil) != (want == swarm.NodeStateReady) {
				t.Errorf("the node is %s (%v), want %s", n.Status.State, err, want)
			}
			time.Sleep(leavingTime)
		}
	})
}
