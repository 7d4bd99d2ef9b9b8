package volumes_test

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// scenarios maps test names to tests that each run on a simulated cluster of three nodes.
type scenarios map[string]func(w *world)

func (all scenarios) run(t *testing.T) {
	for name, test := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, 3, test)
		})
	}
}

// never advances the time by an hour, and fails the test if the service is running afterwards.
func (w *world) never(service string) {
	w.t.Helper()
	time.Sleep(time.Hour)
	if on := w.runsOn(service); len(on) > 0 {
		w.t.Fatalf("%s runs on %s", service, on)
	}
}

func TestFirstHome(t *testing.T) {
	scenarios{
		"the node of the first task": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			for range 4 { // after this many failures, the scheduler would normally avoid the node
				w.crash("n2")
				time.Sleep(time.Second)
				w.runs("db", "n2")
			}
			w.change("db", restarted)
			w.rest()
			w.runs("db", "n2")
		},
		"data on one node": func(w *world) {
			w.plant("n3", "data")
			w.create("db", mounts("data"))
			w.runs("db", "n3")
			w.rest()
		},
		"data on several nodes": func(w *world) {
			w.plant("n1", "data")
			w.plant("n3", "data")
			w.create("db", mounts("data"))
			w.waits("db", "it has data on n1 and n3: choose with")
			w.never("db")
			w.must(w.setHome("data", "n3", false))
			w.runs("db", "n3")
			w.same("nodes with data", func() []string { return w.holders("data") }, "n1", "n3")
		},
		"data on several nodes, and the service is removed": func(w *world) {
			w.plant("n1", "data")
			w.plant("n3", "data")
			w.create("db", mounts("data"))
			w.waits("db", "it has data on")
			w.removeService("db")
			w.await("the volume is forgotten", func() bool { return w.volume("data").ID == "" })
		},
		"data on a node that does not answer": func(w *world) {
			w.plant("n3", "data")
			w.locked(func() { w.nodes["n3"].mute = true })
			w.create("db", mounts("data"))
			w.waits("db", "node n3 has not yet reported")
			w.locked(func() { w.nodes["n3"].mute = false })
			w.runs("db", "n3")
		},
		"a service of Swarm's way asks for a home": func(w *world) {
			w.plant("n1", "data")
			w.deploy("db", "n2", mounts("data", "shoal.home=false"))
			w.change("db", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = nil }, mounts("data", "shoal.home=true"))
			w.await("the home is where it ran", func() bool { return w.volume("data").Home == "n2" })
			time.Sleep(time.Minute)
			w.runs("db", "n2")
		},
		"a network share": func(w *world) {
			w.locked(func() { w.nodes["n1"].dir("data").driver = "nfs" })
			w.deploy("db", "n2", mounts("data"))
			w.lose("n2")
			w.await("it runs elsewhere", func() bool { on := w.runsOn("db"); return len(on) == 1 && on[0] != "n2" })
			if v := w.volume("data"); v.State != api.VolumeShared || v.Home != "" {
				w.t.Fatalf("%+v", v)
			}
		},
		"two services share a new volume": func(w *world) {
			for _, name := range []string{"a", "b", "c"} {
				w.create(name, mounts("data"))
			}
			w.rest()
			for _, name := range []string{"a", "b", "c"} {
				w.runs(name, w.volume("data").Home)
			}
		},
		"readers of an empty volume run on several nodes before its writer exists": func(w *world) {
			w.deploy("api", "n1", mounts("data"), readOnly)
			w.deploy("cron", "n2", mounts("data"), readOnly)
			w.create("db", mounts("data"))
			w.await("the volume has a home", func() bool { return w.volume("data").Home != "" })
			for _, name := range []string{"api", "cron", "db"} {
				w.runs(name, w.volume("data").Home)
			}
		},
		"the writer may only run on the node of one reader": func(w *world) {
			w.deploy("api", "n1", mounts("data"), readOnly)
			w.deploy("cron", "n2", mounts("data"), readOnly)
			w.create("db", mounts("data"), constrained("node.hostname==n2"))
			for _, name := range []string{"api", "cron", "db"} {
				w.runs(name, "n2")
			}
		},
		"the writer has other data on the node of one reader": func(w *world) {
			w.deploy("db", "n2", mounts("old"))
			w.deploy("api", "n1", mounts("data"), readOnly)
			w.deploy("cron", "n2", mounts("data"), readOnly)
			w.change("db", mounts("data"))
			w.await("the volume has a home", func() bool { return w.volume("data").Home != "" })
			for _, name := range []string{"api", "cron", "db"} {
				w.runs(name, "n2")
			}
		},
		"no node suits all readers": func(w *world) {
			w.deploy("api", "n1", mounts("data"), readOnly, constrained("node.hostname==n1"))
			w.deploy("cron", "n2", mounts("data"), readOnly, constrained("node.hostname==n2"))
			w.create("db", mounts("data"))
			w.waits("db", "tasks use it on n1 and n2: choose with")
			w.never("db")
			w.runs("api", "n1")
			w.runs("cron", "n2")
		},
		"readers of different data run on several nodes before its writer exists": func(w *world) {
			w.plant("n1", "data")
			w.plant("n2", "data")
			w.deploy("api", "n1", mounts("data"), readOnly)
			w.deploy("cron", "n2", mounts("data"), readOnly)
			w.create("db", mounts("data"))
			w.waits("db", "tasks use it on n1 and n2: choose with")
			w.never("db")
		},
		"a task that was placed as the home was released": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			v := api.Clone(w.volume("data"))
			v.Home, v.Created = "", false
			w.Put(v)
			w.await("its node is the home", func() bool { return w.volume("data").Home == "n2" })
		},
	}.run(t)
}

func TestHomeOutOfReach(t *testing.T) {
	scenarios{
		"down": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.lose("n2")
			w.waits("db", "volume data is on node n2")
			w.never("db")
			w.reconnect("n2")
			w.runs("db", "n2")
			w.rest()
		},
		"drained": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.availability("n2", swarm.NodeAvailabilityDrain)
			w.waits("db", "volume data is on node n2")
			w.never("db")
			w.must(w.move("data", "n1"))
			w.runs("db", "n1")
			w.rest()
		},
		"an empty home is released": func(w *world) {
			w.deploy("db", "n2", mounts("data"), func(s *swarm.ServiceSpec) {
				m := &s.TaskTemplate.ContainerSpec.Mounts[0]
				m.ReadOnly, m.VolumeOptions.Labels = true, labelMap("shoal.home=true")
			})
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.availability("n2", swarm.NodeAvailabilityDrain)
			w.runs("db", "n3")
		},
		"an empty home is released after failures": func(w *world) {
			w.locked(func() { w.nodes["n2"].broken = true })
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.availability("n3", swarm.NodeAvailabilityDrain)
			w.create("db", mounts("data"))
			w.waits("db", "3 failures in a row")
			w.availability("n3", swarm.NodeAvailabilityActive)
			w.availability("n2", swarm.NodeAvailabilityDrain)
			w.runs("db", "n3")
		},
		"the volume is removed under the service": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.change("db", replicas(0))
			time.Sleep(time.Minute)
			w.removeByHand("n2", "data")
			w.change("db", replicas(1))
			w.waits("db", "volume data is gone from its home n2")
			w.never("db")
			w.forgetData("data")
			w.must(w.setHome("data", "n2", true))
			w.runs("db", "n2")
		},
	}.run(t)
}

func TestDeployAgain(t *testing.T) {
	removed := func(w *world, labels ...string) {
		w.deploy("db", "n2", mounts("data", labels...))
		w.rest()
		w.removeService("db")
		time.Sleep(5 * time.Second)
	}
	scenarios{
		"the data is still there": func(w *world) {
			removed(w)
			time.Sleep(time.Hour)
			w.create("db", mounts("data"))
			w.runs("db", "n2")
		},
		"its home is down": func(w *world) {
			removed(w)
			w.lose("n2")
			w.create("db", mounts("data"))
			w.waits("db", "volume data is on node n2")
		},
		"it was removed by hand": func(w *world) {
			removed(w)
			w.removeByHand("n2", "data")
			w.forgetData("data")
			w.create("db", mounts("data"), constrained("node.hostname==n3"))
			w.runs("db", "n3")
			w.rest()
		},
		"it was removed by hand, and has a copy": func(w *world) {
			removed(w, "shoal.copies=2")
			w.removeByHand("n2", "data")
			w.create("db", mounts("data", "shoal.copies=2"))
			w.waits("db", "is gone from its home n2")
			w.must(w.failOver("data", "", true))
			w.rest()
		},
		"it was removed by hand for good": func(w *world) {
			removed(w)
			w.removeByHand("n2", "data")
			w.await("the volume is forgotten", func() bool { return w.volume("data").ID == "" })
		},
		"a service that only uses it leaves its labels alone": func(w *world) {
			w.deploy("shop_db", "n2", labeled(api.StackLabel+"=shop"), mounts("data", "shoal.copies=3", api.StackLabel+"=shop"))
			w.create("dump", mounts("data"))
			w.rest()
			w.removeService("shop_db")
			time.Sleep(time.Minute)
			w.copied("data", "n1", "n3")
		},
	}.run(t)
}

func TestSeveralVolumes(t *testing.T) {
	scenarios{
		"a new one joins the other": func(w *world) {
			w.plant("n3", "data")
			w.create("db", mounts("cache"), mounts("data"))
			w.runs("db", "n3")
			w.rest()
		},
		"they move, are copied and fail over together": func(w *world) {
			w.deploy("db", "n1", mounts("data", "shoal.copies=2", acceptsLoss), mounts("log"))
			w.rest()
			w.must(w.move("log", "n3"))
			w.runs("db", "n3")
			w.copied("data", "n1")
			w.copied("log", "n1")
			w.lose("n3")
			w.runs("db", "n1")
			w.reconnect("n3")
			w.rest()
		},
		"three homes are brought together": func(w *world) {
			w.plant("n1", "a")
			w.plant("n2", "b")
			w.plant("n3", "c")
			w.create("db", mounts("a"), mounts("b"), mounts("c"))
			w.waits("db", `"shoal volume move c n1" brings them together`)
			for _, name := range []string{"b", "c"} {
				w.must(w.move(name, "n1"))
				w.ends(name, false, "to n1")
			}
			w.runs("db", "n1")
			w.rest()
		},
		"one gets another home": func(w *world) {
			w.deploy("db", "n1", mounts("data"), mounts("log"))
			w.plant("n2", "log")
			w.must(w.setHome("log", "n2", false))
			w.waits("db", "brings them together")
			w.never("db")
			w.must(w.move("data", "n2"))
			w.rest()
		},
		"one for each slot": func(w *world) {
			w.create("db", mounts("data{{.Task.Slot}}"), replicas(3))
			w.runs("db", "n1", "n2", "n3")
			first := w.volume("data1").Home
			w.change("db", replicas(1))
			w.runs("db", first)
			time.Sleep(time.Hour)
			w.change("db", replicas(3))
			w.runs("db", "n1", "n2", "n3")
			last := w.volume("data3").Home
			w.must(w.move("data2", first))
			w.runs("db", slices.Sorted(slices.Values([]string{first, first, last}))...)
			w.rest()
		},
	}.run(t)
}

func TestJobs(t *testing.T) {
	scenarios{
		"a job follows the data": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.create("dump", mounts("data"), job("5s"))
			w.completed("dump", "n2", 1)
		},
		"a move waits for a job": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.create("dump", mounts("data"), job("3m"))
			w.runs("dump", "n2")
			w.must(w.move("data", "n3"))
			w.completed("dump", "n2", 1)
			w.runs("db", "n3")
		},
		"a move waits for a run while the next one is due": func(w *world) {
			w.deploy("dump", "n2", mounts("data", "shoal.home=true"), job("90s"), labeled("shoal.schedule=* * * * *", "shoal.schedule.overlap=allow"))
			w.must(w.move("data", "n3"))
			w.completed("dump", "n2", 1)
			w.completed("dump", "n3", 1)
		},
		"runs that are too short to be seen": func(w *world) {
			w.create("dump", mounts("data", "shoal.home=true"), job("0s"), labeled("shoal.schedule=* * * * *"))
			w.await("the leader knows of the data", func() bool { return w.volume("data").Created })
			w.must(w.move("data", ""))
			w.ends("data", false, "moved")
			home := w.volume("data").Home
			w.completed("dump", home, 2)
			w.same("nodes with data", func() []string { return w.holders("data") }, home)
		},
	}.run(t)
}
