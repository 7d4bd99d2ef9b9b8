package volumes_test

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestOneWriterIsUpdatedDuringMove starts a start-first update of a volume's only writer at a random moment
// of a volume move. The update and the move must not deadlock.
func TestOneWriterIsUpdatedDuringMove(t *testing.T) {
	startFirst := func(s *swarm.ServiceSpec) {
		s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
	}
	for seed := range uint64(20) {
		simulateSeed(t, seed, 2, func(w *world) {
			w.deploy("db", "n1", mounts("data"), startFirst)
			w.must(w.move("data", "n2"))
			time.Sleep(time.Duration(seed) * 250 * time.Millisecond)
			w.change("db", restarted)
			w.await("the update is complete on n2", func() bool {
				var running []*api.Task
				for _, task := range w.tasks("db") {
					if task.Status.State == swarm.TaskStateRunning {
						running = append(running, task)
					}
				}
				if len(running) > 1 {
					t.Errorf("seed %d: %d tasks run", seed, len(running))
				}
				return len(running) == 1 && running[0].NodeID == "n2" && running[0].Revision == w.Service(running[0].ServiceID).Revision
			})
			w.rest()
		})
	}
}
