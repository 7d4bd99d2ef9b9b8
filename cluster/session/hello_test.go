package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestHelloWhileLeaving checks that a late Hello message from a leaving node does not undo the "left" status,
// which "node rm" waits for.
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

// TestHelloWhileLeavingWithoutEngine checks that a late Hello message does not undo the "left" status of a
// node that was DOWN, without an engine, long before it left.
func TestHelloWhileLeavingWithoutEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := watch(t, 2), &Hello{EngineError: "no engine"}
		if err := w.hello(t.Context(), "w1", usual, h); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leavingTime)
		w.change("w1", func(n *api.Node) {
			n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown, Message: api.NodeLeft}, time.Now())
		})
		err := w.hello(t.Context(), "w1", usual, h)
		if n, _ := w.store.Node("w1"); err == nil || n.Status.Message != api.NodeLeft {
			t.Errorf("the node has status %+v (%v)", n.Status, err)
		}
	})
}
