package orchestrator

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// fewestRunning advances the time by a minute, and returns the lowest number of running tasks meanwhile.
func (w *world) fewestRunning() int {
	fewest := len(w.tasks(isRunning))
	for range 1200 {
		w.wait(50 * time.Millisecond)
		fewest = min(fewest, len(w.tasks(isRunning)))
	}
	return fewest
}

// TestUpdateOnFullNetwork updates a service on a network that has IP addresses for four tasks.
func TestUpdateOnFullNetwork(t *testing.T) {
	const stopFirst, startFirst = swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst
	for _, c := range []struct {
		replicas, parallelism uint64
		order, image          string
		fewest                int
		end                   swarm.UpdateState
	}{
		{4, 1, stopFirst, "v2", 3, swarm.UpdateStateCompleted},
		{4, 0, stopFirst, "v2", 3, swarm.UpdateStateCompleted},
		{4, 2, startFirst, "v2", 3, swarm.UpdateStateCompleted},
		{4, 0, startFirst, "missing", 3, swarm.UpdateStateRollbackCompleted},
		{3, 0, startFirst, "v2", 3, swarm.UpdateStateCompleted}, // One free address is enough for start-first.
		{5, 0, stopFirst, "v2", 4, swarm.UpdateStateUpdating},   // The fifth task would take the freed address.
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = func(_ *api.Task, image string) string {
					if image == "missing" {
						return "reject"
					}
					return ""
				}
				w.pools("10.9.0.0/29")
				config := swarm.UpdateConfig{Parallelism: c.parallelism, Order: c.order, FailureAction: swarm.UpdateFailureActionRollback}
				w.create(c.replicas, "v1", published, updating(config))
				w.wait(time.Minute)
				w.change(c.image)
				fewest, running := w.fewestRunning(), len(w.tasks(isRunning))
				if state := w.service().UpdateStatus.State; fewest != c.fewest || running != min(4, int(c.replicas)) || state != c.end {
					t.Errorf("at least %d tasks ran, %d run now, and the update is %s%s", fewest, running, state, w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}

// TestUpdatesShareSpareAddress updates two services at once on a network with one free IP address.
func TestUpdatesShareSpareAddress(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		startFirst := updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst})
		independent := func(s *swarm.ServiceSpec) { s.Labels = nil }
		w.pools("10.9.0.0/29")
		w.create(1, "v1", published, startFirst)
		w.putSidecar("other", "", "v1", independent, published, startFirst)
		w.wait(time.Minute)
		w.putSidecar("other", "", "v2", independent, published, startFirst)
		w.change("v2")
		if fewest := w.fewestRunning(); fewest != 2 {
			t.Errorf("only %d tasks ran during the updates%s", fewest, w.dump())
		}
		for _, name := range []string{"web", "other"} {
			if got := w.runningOf(name).Revision; got != name+"-2" {
				t.Errorf("%s still runs%s", got, w.dump())
			}
		}
	})
}
