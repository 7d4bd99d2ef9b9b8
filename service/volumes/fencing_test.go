package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// In these tests, the simulated nodes report a writer that starts while a writer on another node still runs.

var sharedData = mounts("data", "shoal.ha=true")

// withWriters is like withHA, and adds two replicas of web and a sidecar of db that write the same volume.
func (w *world) withWriters() {
	w.t.Helper()
	w.withHA()
	w.create("web", sharedData, replicas(2), startFirst)
	w.create("agent", sharedData, labeled(api.SidecarOfLabel+"=db"))
	w.writersRunOn("n1")
}

func (w *world) writersRunOn(nodeID string) {
	w.t.Helper()
	w.runs("db", nodeID)
	w.runs("web", nodeID, nodeID)
	w.runs("agent", nodeID)
}

func (w *world) leaseHolders() (taskIDs []string) {
	for t := range w.View().Tasks.By(store.ByLeasedVolume, "data") {
		taskIDs = append(taskIDs, t.ID)
	}
	return taskIDs
}

func TestSharedHAVolume(t *testing.T) {
	const killedAfter, promised = 14500 * time.Millisecond, 25 * time.Second
	scenarios{
		"all writers fail over": func(w *world) {
			w.withWriters()
			w.failsOverBetween(killedAfter, promised, func() {})
			w.writersRunOn("n2")
		},
		"a short outage replaces no task": func(w *world) {
			w.withWriters()
			before := w.leaseHolders()
			w.lose("n1")
			time.Sleep(5 * time.Second)
			w.reconnect("n1")
			time.Sleep(time.Minute)
			w.same("lease holders", w.leaseHolders, before...)
			w.writersRunOn("n1")
		},
		"a drain moves all writers": func(w *world) {
			w.withWriters()
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.writersRunOn("n2")
			w.ends("data", false, "moved from n1 to n2")
		},
		"a start-first update keeps all replicas running": func(w *world) {
			w.withWriters()
			old := w.tasks("web")[0].Revision
			w.change("web", restarted)
			w.await("the old tasks have stopped", func() bool {
				if on := w.runsOn("web"); len(on) < 2 {
					w.t.Fatalf("web runs on %q", on)
				}
				return !slices.ContainsFunc(w.tasks("web"), func(t *api.Task) bool { return t.Revision == old && t.Leased })
			})
		},
		"scaling keeps the first task": func(w *world) {
			w.withHA()
			first := w.leaseHolders()[0]
			w.change("db", replicas(3))
			w.runs("db", "n1", "n1", "n1")
			if !slices.Contains(w.leaseHolders(), first) {
				w.t.Fatal("the first task was replaced")
			}
			w.change("db", replicas(1), restarted)
			w.runs("db", "n1")
		},
		"a removed service still holds the lease": func(w *world) {
			w.withHA()
			w.create("web", sharedData, labeled("shoal.exclusive.lease=1m"))
			w.runs("web", "n1")
			w.failsOverBetween(time.Minute, 2*time.Minute, func() { w.removeService("web") })
		},
		"a new writer waits after a forced change of the home node": func(w *world) {
			w.withHA()
			w.lose("n1")
			time.Sleep(2 * downAfter)
			w.must(w.setHome("data", "n3", true))
			w.locked(func() { delete(w.latest, "data") })
			w.create("web", sharedData, replicas(2))
			w.waits("web", "the lease of its former home node n1")
			w.runs("web", "n3", "n3")
		},
		"an interrupted job follows its restart policy": func(w *world) {
			w.withHA()
			w.create("again", sharedData, job("1m"))
			w.create("once", sharedData, job("1m"), func(s *swarm.ServiceSpec) {
				s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
			})
			w.runs("again", "n1")
			w.runs("once", "n1")
			w.failsOverBetween(killedAfter, promised, func() {})
			w.completed("again", "n2", 1)
			if tasks := w.tasks("once"); len(tasks) != 1 || tasks[0].Status.State != swarm.TaskStateFailed {
				w.t.Fatalf("the job has %d tasks, and the first is %s", len(tasks), tasks[0].Status.State)
			}
		},
		"a one-off command is fenced": func(w *world) {
			w.withHA()
			run, err := serviceapi.NewRun(w.ctx, w.Control, "db", api.RunOptions{})
			w.must(err)
			w.must(serviceapi.StartRun(w.ctx, w.Control, run.ID))
			w.runs("db", "n1", "n1")
			w.failsOverBetween(killedAfter, promised, func() {})
			if result, _ := serviceapi.RunResult(w.View(), run.ID, time.Now()); !strings.Contains(result.Error, "n1 has lost its lease") {
				w.t.Fatalf("the result is %+v", result)
			}
		},
	}.run(t)
}

func TestHAFailoverWaitsForTheLag(t *testing.T) {
	const lag, promised = 2 * time.Minute, 25 * time.Second
	fallBehind := func(w *world, by time.Duration) {
		w.failJobs(api.JobSend, false)
		time.Sleep(by)
	}
	scenarios{
		"the home node stays down": func(w *world) {
			w.withHA()
			fallBehind(w, lag)
			w.failsOverBetween(lag-promised, lag+promised, func() {})
		},
		"the home node returns in time": func(w *world) {
			w.withHA()
			fallBehind(w, lag)
			w.lose("n1")
			time.Sleep(lag / 2)
			w.reconnect("n1")
			w.runs("db", "n1")
		},
		"the delay is explicit": func(w *world) {
			w.withHA()
			w.must(w.relabel("data", "shoal.copies.failover=10s"))
			fallBehind(w, lag)
			w.failsOverBetween(api.DefaultLease, promised, func() {})
		},
		"the last transfer was not reported": func(w *world) {
			w.withHA()
			fallBehind(w, 4*lag)
			w.locked(func() { w.nodes["n2"].dirs[copyPrefix+"data"].at = time.Now() })
			w.failsOverBetween(api.DefaultLease, promised, func() {})
		},
		"an idle volume was last checked long ago": func(w *world) {
			w.withHA()
			fallBehind(w, 4*lag)
			w.failsOverBetween(api.DefaultLease, promised, func() {
				time.Sleep(2 * downAfter)
				idle := api.Clone(w.volume("data"))
				idle.Copies = []api.VolumeCopy{
					{NodeID: "n2", At: idle.Copies[0].At, TriedAt: time.Now().Add(-2 * downAfter), Continuous: true},
				}
				w.Put(idle)
			})
		},
	}.run(t)
}
