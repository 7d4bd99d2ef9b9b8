package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// nodeDown marks a node as down. hostUp means that only the daemon is down and the host is still reachable.
func (w *world) nodeDown(id string, hostUp bool) {
	w.t.Helper()
	w.setNode(id, func(n *api.Node) {
		n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now())
		n.HostUp = hostUp
	})
}

func (w *world) nodeBack(id string) {
	w.t.Helper()
	w.setNode(id, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateReady}, time.Now()) })
}

// TestJobSurvivesItsDaemon checks that a job's task is not rerun while its node is DOWN but the host is still
// reachable, because the task's container keeps running.
func TestJobSurvivesItsDaemon(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		_, tasks := w.starts("complete 10m")
		tasksOfRun := func(run uint64) int {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(tasks[run])
		}
		w.create(0, "backup", scheduled("0 * * * *"))
		w.wait(61 * time.Minute)
		node := w.tasks(isRunning)[0].NodeID
		w.nodeDown(node, true)
		w.wait(5 * time.Minute)
		w.expectRuns("01:00")
		w.nodeBack(node)
		w.wait(20 * time.Minute)
		w.expectRuns("01:00 complete")
		if n := tasksOfRun(1); n != 1 {
			t.Errorf("it had %d tasks%s", n, w.dump())
		}
		w.wait(35 * time.Minute)
		node = w.tasks(isRunning)[0].NodeID
		w.nodeDown(node, true) // This time the node does not come back.
		w.wait(55 * time.Minute)
		if n := tasksOfRun(2); n != 1 {
			t.Errorf("it had %d tasks while its node was awaited%s", n, w.dump())
		}
		w.wait(20 * time.Minute)
		w.expectRuns("01:00 complete, 02:00 complete skipped 1")
	})
}

// TestJobReturnsWithItsNode checks that a job's task continues when its node comes back, if no other node
// could take over the task.
func TestJobReturnsWithItsNode(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		_, tasks := w.starts("complete 10m")
		w.create(0, "backup", scheduled("0 * * * *"))
		w.wait(61 * time.Minute)
		w.nodeDown("n1", false)
		w.wait(5 * time.Minute)
		w.nodeBack("n1")
		w.wait(20 * time.Minute)
		w.expectRuns("01:00 complete")
		if n := len(tasks[1]); n != 1 {
			t.Errorf("it had %d tasks%s", n, w.dump())
		}
		w.expectQuiet()
	})
}

// TestJobRanTwice checks that a job's task is replaced when its host is unreachable. If the original task
// kept running, users are informed when its node comes back.
func TestJobRanTwice(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.starts("complete 30m")
		w.create(0, "backup", scheduled("0 * * * *"))
		w.wait(61 * time.Minute)
		old := w.tasks(isRunning)[0]
		w.nodeDown(old.NodeID, false)
		w.wait(5 * time.Minute)
		if n := len(w.tasks(isRunning)); n != 1 {
			t.Errorf("%d tasks run%s", n, w.dump())
		}
		w.nodeBack(old.NodeID)
		w.wait(time.Minute)
		const want = "kept running alongside its replacement until 01:06:00 UTC: its node was down"
		if now, _ := w.store.View().Tasks.Get(old.ID); now.Status.State != swarm.TaskStateShutdown || now.Status.Err != want {
			t.Errorf("the old task is %s: %s", now.Status.State, now.Status.Err)
		}
		if run := w.service().Schedule.Runs[0]; run.Warning != "the task on "+old.NodeID+" "+want {
			t.Errorf("run %+v", run)
		}
		w.wait(30 * time.Minute)
		w.expectRuns("01:00 complete")
		w.expectQuiet()
	})
}

// TestJobAtMostOnce checks that a job with restarts disabled does not rerun a task even if the task's node is lost.
func TestJobAtMostOnce(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		_, tasks := w.starts("complete 10m")
		w.create(0, "backup", scheduled("0 */3 * * *"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		})
		w.wait(3*time.Hour + time.Minute)
		node := w.tasks(isRunning)[0].NodeID
		w.nodeDown(node, false)
		w.wait(30 * time.Minute)
		w.expectRuns("03:00")
		w.nodeBack(node)
		w.wait(20 * time.Minute)
		w.expectRuns("03:00 complete")
		w.wait(2*time.Hour + 15*time.Minute)
		w.nodeDown(w.tasks(isRunning)[0].NodeID, false)
		w.wait(time.Hour)
		w.expectRuns("03:00 complete, 06:00 failed")
		if why := w.service().Schedule.Runs[1].Err; !strings.HasPrefix(why, "unknown whether the task completed on n") {
			t.Errorf("it failed because %s", why)
		}
		if len(tasks[1]) != 1 || len(tasks[2]) != 1 {
			t.Errorf("tasks %v", tasks)
		}
		w.expectQuiet()
	})
}

// TestOnlyOneAfterReturn checks that when a service's only node comes back after being down, no new task
// starts while the old task still runs. Both tasks might use the same volume.
func TestOnlyOneAfterReturn(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(1, "database")
		w.wait(time.Minute)
		w.nodeDown("n1", false)
		w.wait(time.Minute)
		w.nodeBack("n1")
		for range 100 {
			w.wait(50 * time.Millisecond)
			if n := len(w.tasks(func(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning })); n > 1 {
				t.Fatalf("%d tasks run%s", n, w.dump())
			}
		}
		w.wait(time.Second)
		w.expectRunning("1:1")
	})
}

// TestJobNeverRepeated checks that an unscheduled job with restarts disabled is not rerun, no matter how long
// its node is down.
func TestJobNeverRepeated(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		_, tasks := w.starts("complete 10m")
		w.create(0, "import", func(s *swarm.ServiceSpec) {
			s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		})
		w.wait(time.Minute)
		w.nodeDown(w.tasks(isRunning)[0].NodeID, false)
		w.wait(orphanAfter + time.Hour)
		for run, ids := range tasks {
			if len(ids) != 1 {
				t.Errorf("run %d had %d tasks%s", run, len(ids), w.dump())
			}
		}
		w.expectQuiet()
	})
}

// TestLongJobReturns checks that the time for which a job run waits for a lost node does not depend on how
// long the job has already been running.
func TestLongJobReturns(t *testing.T) {
	for _, global := range []bool{false, true} {
		inWorld(t, 2, func(w *world) {
			_, tasks := w.starts("complete 3h")
			w.create(0, "backup", scheduled("0 */6 * * *"), func(s *swarm.ServiceSpec) {
				s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
				if global {
					s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
				}
			})
			w.wait(8 * time.Hour)
			started := len(tasks[1])
			for _, task := range w.tasks(isRunning) {
				w.nodeDown(task.NodeID, false)
			}
			w.wait(5 * time.Minute)
			w.expectRuns("06:00")
			w.nodeBack("n1")
			w.nodeBack("n2")
			w.wait(2 * time.Hour)
			w.expectRuns("06:00 complete")
			if n := len(tasks[1]); n != started {
				t.Errorf("%d tasks became %d%s", started, n, w.dump())
			}
		})
	}
}

// TestLostJobHoldsUpTheNext checks that the next run of a scheduled job does not start while a task of the
// previous run is on a lost node and was not replaced. That task may still be running.
func TestLostJobHoldsUpTheNext(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.starts("complete 90m")
		w.create(0, "backup", scheduled("0 * * * *"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		})
		w.wait(time.Hour + 59*time.Minute)
		node := w.tasks(isRunning)[0].NodeID
		w.nodeDown(node, false)
		w.wait(2 * time.Minute)
		w.expectRuns("01:00 skipped 1")
		w.nodeBack(node)
		w.wait(50 * time.Minute)
		w.expectRuns("01:00 complete skipped 1")
	})
}
