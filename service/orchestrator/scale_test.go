package orchestrator

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// largeCluster is a store with one large service whose tasks run, and its leader's state.
type largeCluster struct {
	b    *testing.B
	s    *store.Store
	feed *store.Feed
	t    *leaderState
	made int // The number of services created so far.
}

func newLargeCluster(b *testing.B, nodes, tasks int) *largeCluster {
	c := &largeCluster{b: b, s: store.New()}
	c.feed = c.s.Watch(api.KindNode, api.KindService, api.KindTask)
	b.Cleanup(c.feed.Close)
	c.t = newLeaderState(c.s, zap.NewNop())
	for range nodes {
		c.put(readyNode(api.NewID()))
	}
	c.create(uint64(tasks))
	return c
}

func (c *largeCluster) put(all ...api.Object) {
	c.b.Helper()
	err := c.s.Update(c.b.Context(), func(tx *store.Tx) error {
		for _, o := range all {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		c.b.Fatal(err)
	}
}

func (c *largeCluster) create(replicas uint64) {
	c.declare(replicas)
	c.run()
}

// declare creates a service. Its tasks are created in the leader's next reconciliation round.
func (c *largeCluster) declare(replicas uint64) {
	c.made++
	r := &api.Revision{Meta: api.Meta{ID: api.NewID()}, ServiceID: api.NewID(), Number: 1}
	r.Spec.Name = fmt.Sprint("s", c.made)
	r.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app"}
	c.put(r, &api.Service{Meta: api.Meta{ID: r.ServiceID}, Spec: r.Spec, Revision: r.ID})
}

// round runs one reconciliation round of the leader, and returns the store changes that the round processed.
func (c *largeCluster) round() (*store.View, []store.Dirty) {
	v, dirty, all := c.feed.TakeView()
	switch {
	case all:
		c.t.rebuild(v)
	case len(dirty) == 0:
		return v, nil
	default:
		c.t.applyChanges(v, dirty)
	}
	c.t.round(c.b.Context(), v, time.Now())
	return v, dirty
}

// run runs the leader until nothing changes, and simulates the start of every task that the leader wants to run.
func (c *largeCluster) run() {
	for first := true; ; first = false {
		v, dirty := c.round()
		if len(dirty) == 0 && !first {
			return
		}
		var started []api.Object
		for _, d := range dirty {
			if t, ok := v.Tasks.Get(d.ID); ok && t.Status.State == swarm.TaskStateAssigned && t.DesiredState == swarm.TaskStateRunning {
				started = append(started, report(t, swarm.TaskStateRunning))
			}
		}
		for len(started) > 0 {
			n := min(len(started), 500)
			c.put(started[:n]...)
			started = started[n:]
		}
	}
}

func report(t *api.Task, state swarm.TaskState) *api.Task {
	t = api.Clone(t)
	t.Status = swarm.TaskStatus{Timestamp: time.Now(), State: state, Message: "started", ContainerStatus: &swarm.ContainerStatus{ContainerID: api.NewID() + api.NewID(), PID: 4711}}
	return t
}

// BenchmarkLargeService measures the orchestrator's cost on the leader in a cluster with 1,000 nodes and a
// service with 100,000 tasks. It measures replacing one crashed task, and adding one small service. The
// reported live heap includes the store and the leader state.
func BenchmarkLargeService(b *testing.B) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	const tasks = 100_000
	c := newLargeCluster(b, 1000, tasks)
	runtime.GC()
	runtime.ReadMemStats(&after)
	perTask := float64(after.HeapAlloc-before.HeapAlloc) / tasks
	b.Run("crash", func(b *testing.B) {
		for b.Loop() {
			for t := range c.s.View().Tasks.All() {
				if isRunning(t) {
					c.put(report(t, swarm.TaskStateFailed))
					break
				}
			}
			c.run()
		}
		b.ReportMetric(perTask, "heap-B/task")
	})
	b.Run("create", func(b *testing.B) {
		for b.Loop() {
			c.create(1)
		}
	})
}

func processorTime() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// BenchmarkPlacement creates, places and stores all tasks of a service. "make bench-peers"
// compares it with Docker Swarm's scheduler.
func BenchmarkPlacement(b *testing.B) {
	for _, size := range []struct{ nodes, tasks int }{{1000, 1000}, {1000, 10_000}, {1000, 100_000}, {100_000, 1000}} {
		b.Run(fmt.Sprintf("nodes=%d/tasks=%d", size.nodes, size.tasks), func(b *testing.B) {
			var spent time.Duration
			for b.Loop() {
				b.StopTimer()
				c := newLargeCluster(b, size.nodes, 0)
				c.declare(uint64(size.tasks))
				before := processorTime()
				b.StartTimer()
				for changed := true; changed; {
					_, dirty := c.round()
					changed = len(dirty) > 0
				}
				b.StopTimer()
				spent += processorTime() - before
				placed := 0
				for t := range c.s.View().Tasks.All() {
					if t.NodeID != "" {
						placed++
					}
				}
				if placed != size.tasks {
					b.Fatalf("%d of %d tasks have a node", placed, size.tasks)
				}
				b.StartTimer()
			}
			b.ReportMetric(float64(spent.Microseconds())/float64(b.N*size.tasks), "cpu-µs/task")
		})
	}
}
