package session

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// TestSecondAddressOfAnother: no node takes the end of another one's tunnels.
func TestSecondAddressOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 2)
		for _, step := range []struct{ id, dataPath, says, want string }{
			{"w1", "192.0.2.1", "2001:db8::1", "2001:db8::1"},
			{"w2", "192.0.2.2", "2001:db8::2", "2001:db8::2"},
			{"w2", "192.0.2.2", "2001:db8::1", "2001:db8::2"},
			{"w1", "192.0.2.1", "2001:db8::3", "2001:db8::3"},
			{"w2", "192.0.2.2", "2001:db8::1", "2001:db8::1"},
		} {
			if err := w.hello(t.Context(), step.id, usual, &Hello{DataPath: step.dataPath, Second: api.Second{DataPath: netip.MustParseAddr(step.says)}}); err != nil {
				t.Fatal(err)
			}
			if n, _ := w.store.View().Nodes.Get(step.id); n.Second.DataPath.String() != step.want {
				t.Errorf("%s says %s, and has %s", step.id, step.says, n.Second.DataPath)
			}
		}
	})
}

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
