// Package swarmkit benchmarks Docker Swarm for comparison with shoal.
package swarmkit

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/swarmkit/v2/api"
	"github.com/moby/swarmkit/v2/identity"
	"github.com/moby/swarmkit/v2/manager/scheduler"
	"github.com/moby/swarmkit/v2/manager/state"
	"github.com/moby/swarmkit/v2/manager/state/store"

	"peers"
)

// BenchmarkPlacement measures Docker Swarm's scheduler (manager/scheduler), which assigns existing tasks to
// nodes and writes the assignments to its in-memory store.
func BenchmarkPlacement(b *testing.B) {
	for _, size := range []struct{ nodes, tasks int }{{1000, 1000}, {1000, 10_000}, {1000, 100_000}, {100_000, 1000}} {
		b.Run(fmt.Sprintf("nodes=%d/tasks=%d", size.nodes, size.tasks), func(b *testing.B) {
			var spent time.Duration
			for b.Loop() {
				b.StopTimer()
				spent += place(b, size.nodes, size.tasks)
			}
			b.ReportMetric(float64(spent.Microseconds())/float64(b.N*size.tasks), "cpu-µs/task")
		})
	}
}

// place returns the CPU time from the creation of the tasks until every task is assigned to a node.
func place(b *testing.B, nodes, tasks int) time.Duration {
	s := store.NewMemoryStore(nil)
	defer s.Close()
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	must(s.Update(func(tx store.Tx) error {
		for i := range nodes {
			must(store.CreateNode(tx, &api.Node{
				ID:          identity.NewID(),
				Spec:        api.NodeSpec{Annotations: api.Annotations{Name: fmt.Sprint("node", i), Labels: map[string]string{}}},
				Status:      api.NodeStatus{State: api.NodeStatus_READY},
				Description: &api.NodeDescription{Engine: &api.EngineDescription{}},
			}))
		}
		for i := range tasks {
			id := fmt.Sprint("task", i)
			must(store.CreateTask(tx, &api.Task{
				ID: id, DesiredState: api.TaskStateRunning, ServiceAnnotations: api.Annotations{Name: id},
				Status: api.TaskStatus{State: api.TaskStatePending},
			}))
		}
		return nil
	}))
	placed, cancel := state.Watch(s.WatchQueue(), api.EventUpdateTask{})
	defer cancel()
	sched := scheduler.New(s)
	before := peers.ProcessorTime()
	b.StartTimer()
	go func() { _ = sched.Run(b.Context()) }()
	for range tasks {
		<-placed
	}
	spent := peers.ProcessorTime() - before
	b.StopTimer()
	sched.Stop()
	b.StartTimer()
	return spent
}
