package orchestrator

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestHeldUp checks that a drained node is reported as blocking only those pending tasks that could run on
// the node if it were active.
func TestHeldUp(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		expect := func(want ...string) {
			t.Helper()
			held := BlockedByAvailability(w.store.View())
			if got := slices.Sorted(maps.Keys(held)); !slices.Equal(got, want) {
				t.Fatalf("nodes %q hold up %v, want %q%s", got, held, want, w.dump())
			}
			for id, names := range held {
				if !slices.Equal(names, []string{"web"}) {
					t.Errorf("%s holds up %q", id, names)
				}
			}
		}
		availability := func(a swarm.NodeAvailability) func(*api.Node) {
			return func(n *api.Node) { n.Spec.Availability = a }
		}
		w.setNode("n1", availability(swarm.NodeAvailabilityDrain))
		w.setNode("n2", availability(swarm.NodeAvailabilityPause))
		w.create(1, "v1")
		w.wait(time.Second)
		expect() // No node is reported, because the task runs on n3.
		w.change("v2", constrained("node.hostname!=n3"))
		w.wait(time.Minute)
		expect("n1", "n2")
		w.change("v2", constrained("node.hostname!=n3", "node.hostname!=n2"))
		w.wait(time.Minute)
		expect("n1")
		// The unavailable engine, not the drain, is now the reason why the tasks are pending.
		w.setNode("n1", func(n *api.Node) { n.NoEngine = true })
		w.wait(time.Second)
		expect()
		w.setNode("n1", func(n *api.Node) { n.NoEngine = false })
		w.setNode("n1", availability(swarm.NodeAvailabilityActive))
		w.wait(5 * time.Second)
		expect()
		w.expectRunning("1:3")
	})
}
