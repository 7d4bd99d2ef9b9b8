package imagecopies

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (w *world) heldBy(nodeID string) []api.HeldData {
	n, _ := w.store.View().Nodes.Get(nodeID)
	return w.controller.HeldBy(n)
}

func TestDrainedNodeHoldsAnImageUntilItIsCopied(t *testing.T) {
	inWorld(t, "a b c", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x")
		w.wait(time.Minute)
		if held := w.heldBy("a"); len(held) > 0 {
			w.t.Fatalf("with two copies, the node holds %+v", held)
		}
		w.setAvailability("a", swarm.NodeAvailabilityDrain)
		if held := w.heldBy("a"); len(held) != 1 || held[0].IsLastCopy || held[0].Obstacle != "" {
			w.t.Fatalf("right after the drain, the node holds %+v", held)
		}
		w.wait(time.Minute)
		if held := w.heldBy("a"); len(held) > 0 {
			w.t.Errorf("after the copy, the node holds %+v", held)
		}
	})
}

func TestLastCopyOfAnImage(t *testing.T) {
	inWorld(t, "a b", func(w *world) {
		w.build("a", "x")
		w.deploy("web", "x", "node.id==a")
		for _, state := range []swarm.NodeState{swarm.NodeStateReady, swarm.NodeStateDown} {
			w.setState("a", state)
			w.wait(time.Minute)
			if held := w.heldBy("a"); len(held) != 1 || !held[0].IsLastCopy || held[0].Obstacle == "" {
				w.t.Errorf("while it is %s, the node holds %+v", state, held)
			}
		}
		if held := w.heldBy("b"); len(held) > 0 {
			w.t.Errorf("the other node holds %+v", held)
		}
	})
}
