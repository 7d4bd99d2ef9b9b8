package volumes_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// acceptsLoss is the label with which a volume fails over after the usual delay, even if that loses writes.
const acceptsLoss = "shoal.copies.failover=10m"

// withCopy is withDefaultCopy for a volume that has the label acceptsLoss, unless labels has another value for it.
func (w *world) withCopy(options []option, labels ...string) {
	w.t.Helper()
	w.withDefaultCopy(options, append([]string{acceptsLoss}, labels...)...)
}

// withDefaultCopy deploys the service db with its volume on n1 and a volume replica on n2.
func (w *world) withDefaultCopy(options []option, labels ...string) {
	w.t.Helper()
	w.deploy("db", "n1", append(options, mounts("data", labels...))...)
	w.availability("n3", swarm.NodeAvailabilityPause)
	w.must(w.relabel("data", "shoal.copies=2"))
	w.copied("data", "n2")
	w.availability("n3", swarm.NodeAvailabilityActive)
}

func TestCopies(t *testing.T) {
	scenarios{
		"on a node where the service may run": func(w *world) {
			w.deploy("db", "n1", mounts("data"), constrained("node.hostname!=n2"))
			w.must(w.relabel("data", "shoal.copies=2"))
			w.copied("data", "n3")
		},
		"kept up to date": func(w *world) {
			w.withCopy(nil, "shoal.copies.every=1m")
			time.Sleep(time.Hour)
			if age := time.Since(w.volume("data").Copies[0].At); age > 65*time.Second {
				w.t.Fatalf("the copy is %s old", age)
			}
		},
		"a failed move has updated the replica": func(w *world) {
			w.withCopy(nil, "shoal.copies.every=1h")
			time.Sleep(10 * time.Minute)
			w.locked(func() { w.nodes["n2"].broken = true })
			began := time.Now()
			w.must(w.move("data", "n2"))
			w.ends("data", true, "cannot run on n2")
			if at := w.volume("data").Copies[0].At; at.Before(began.Add(-time.Minute)) {
				w.t.Fatalf("the replica is recorded as of %s, but the move updated it at %s", at, began)
			}
		},
		"the other replicas catch up after a failed move": func(w *world) {
			w.deploy("db", "n1", mounts("data", "shoal.copies=3", "shoal.copies.every=1h"))
			w.copied("data", "n2", "n3")
			time.Sleep(10 * time.Minute)
			w.locked(func() { w.nodes["n2"].broken = true })
			w.must(w.move("data", "n2"))
			w.ends("data", true, "cannot run on n2")
			time.Sleep(time.Minute)
			target, _ := w.volume("data").CopyOn("n2")
			if other, _ := w.volume("data").CopyOn("n3"); other.At.Before(target.At) {
				w.t.Fatalf("the replica on n3 is as of %s, and the replica on the move's target as of %s", other.At, target.At)
			}
		},
		"a transfer fails": func(w *world) {
			w.withCopy(nil)
			w.failJobs(api.JobSend, false)
			w.await("the copy has the reason", func() bool { return strings.Contains(w.volume("data").Copies[0].Problem, "no space") })
			w.copied("data", "n2")
			w.failJobs("", false)
			w.rest()
		},
		"a drained node keeps its copy until the next is complete": func(w *world) {
			w.withCopy(nil)
			w.failJobs(api.JobSend, false)
			w.availability("n2", swarm.NodeAvailabilityDrain)
			time.Sleep(time.Hour)
			w.copied("data", "n2", "n3 (not complete)")
			w.failJobs("", false)
			w.copied("data", "n3")
			w.rest()
		},
		"the node of the copy is lost": func(w *world) {
			w.withCopy(nil)
			w.lose("n2")
			time.Sleep(10 * time.Minute)
			w.copied("data", "n2")
			w.copied("data", "n2 (not complete)", "n3")
			w.reconnect("n2")
			w.rest()
		},
		"fewer are wanted, while the home is down": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=manual")
			w.lose("n1")
			time.Sleep(time.Minute)
			w.must(w.relabel("data", "shoal.copies=1"))
			time.Sleep(time.Hour)
			w.copied("data", "n2")
			w.reconnect("n1")
			w.copied("data")
			w.rest()
		},
	}.run(t)
}

func TestFailover(t *testing.T) {
	all := scenarios{
		"the home returns in time": func(w *world) {
			w.withCopy(nil)
			w.lose("n1")
			time.Sleep(9 * time.Minute)
			w.reconnect("n1")
			time.Sleep(time.Hour)
			w.runs("db", "n1")
		},
		"only at a command": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=manual")
			w.lose("n1")
			w.never("db")
			w.must(w.failOver("data", "", false))
			w.runs("db", "n2")
			w.copied("data", "n3")
		},
		"not during a planned reboot, which also keeps the volume replica": func(w *world) {
			w.withCopy(nil)
			w.editNode("n2", func(n *api.Node) { n.Rebooting, n.Spec.Availability = true, "drain" })
			time.Sleep(time.Hour)
			w.copied("data", "n2")
			w.editNode("n2", func(n *api.Node) { n.Rebooting, n.Spec.Availability = false, "active" })
			w.editNode("n1", func(n *api.Node) { n.Rebooting = true })
			w.lose("n1")
			w.never("db")
			w.editNode("n1", func(n *api.Node) { n.Rebooting = false })
			w.runs("db", "n2")
		},
		"not while the task runs without its engine": func(w *world) {
			w.withCopy(nil)
			var live []string
			for task := range w.Store.View().Tasks.All() {
				live = append(live, task.ID)
			}
			w.lose("n1")
			w.editNode("n1", func(n *api.Node) { n.LiveTasks = live })
			w.never("db")
			w.editNode("n1", func(n *api.Node) { n.LiveTasks = nil })
			w.runs("db", "n2")
		},
		"not while the host answers": func(w *world) {
			w.withCopy(nil)
			w.lose("n1")
			w.editNode("n1", func(n *api.Node) { n.HostUp = true })
			w.never("db")
		},
		"by force, after all tasks on the home have stopped": func(w *world) {
			w.withCopy(nil)
			for i := range 8 {
				w.create(fmt.Sprint("web", i), mounts("data"))
			}
			w.rest()
			w.must(w.failOver("data", "", true))
			w.rest()
			w.runs("db", "n2")
		},
		"by force, after the tasks of removed services have stopped": func(w *world) {
			w.withCopy(nil)
			w.create("web", mounts("data"), replicas(8))
			w.rest()
			w.removeService("db")
			w.removeService("web")
			w.must(w.failOver("data", "", true))
			w.create("db", mounts("data"))
			w.rest()
		},
		"the copy is damaged, and another takes over": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=manual")
			w.must(w.relabel("data", "shoal.copies=3"))
			w.copied("data", "n2", "n3")
			w.damage("n2", "data")
			w.lose("n1")
			time.Sleep(time.Minute)
			w.must(w.failOver("data", "n2", false))
			w.await("the volume has the reason", func() bool { return strings.Contains(w.volume("data").Problem, "cannot be used") })
			w.never("db")
			w.must(w.failOver("data", "", false))
			w.runs("db", "n3")
			w.reconnect("n1")
			w.rest()
		},
		"the copies are damaged, and so is the backup": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=manual")
			w.must(w.relabel("data", "shoal.copies=3"))
			w.copied("data", "n2", "n3")
			w.lose("n1")
			for _, id := range []string{"n2", "n3"} {
				w.damage(id, "data")
				time.Sleep(time.Minute)
				w.must(w.failOver("data", id, false))
				w.await("the volume has the reason", func() bool { return w.volume("data").Problem != "" })
			}
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.ends("data", true, "no such backup")
			w.never("db")
			w.reconnect("n1")
			w.runs("db", "n1")
			w.rest()
		},
	}
	for _, exclusive := range []bool{false, true} {
		all[fmt.Sprint("by itself, exclusive=", exclusive)] = func(w *world) {
			w.withCopy([]option{labeled(fmt.Sprint("shoal.exclusive=", exclusive))}, "shoal.copies.failover=5s")
			time.Sleep(time.Minute)
			w.lose("n1")
			w.runs("db", "n2")
			told := func(t *api.Task) bool {
				return t.NodeID == "n2" && strings.Contains(t.Volumes[0].Notice, "before n1 was lost")
			}
			if !slices.ContainsFunc(w.tasks("db"), told) {
				w.t.Error("no task says how old its data is")
			}
			w.reconnect("n1")
			w.rest()
			w.runs("db", "n2")
			w.same("nodes with data set aside", func() []string { return w.holders(w.volume("data").Former[0].Aside) }, "n1")
		}
	}
	all.run(t)
}

func TestFailoverWithTwoNodes(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("db", "n1", mounts("data", "shoal.copies=2", acceptsLoss))
		for _, ids := range [][2]string{{"n1", "n2"}, {"n2", "n1"}, {"n1", "n2"}} {
			w.copied("data", ids[1])
			w.lose(ids[0])
			w.runs("db", ids[1])
			w.reconnect(ids[0])
			w.rest()
		}
	})
}
