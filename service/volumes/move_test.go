package volumes_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestMove(t *testing.T) {
	scenarios{
		"the old home has nothing afterwards": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.must(w.move("data", "n2"))
			w.reaches("data", api.PhasePreparing)
			w.runs("db", "n1")
			w.ends("data", false, "moved from n1 to n2")
			w.rest()
			w.same("nodes with data", func() []string { return w.holders("data") }, "n2")
		},
		"straight back": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			for _, to := range []string{"n2", "n1", "n2", "n1"} {
				w.must(w.move("data", to))
				w.ends("data", false, "to "+to)
			}
			w.rest()
		},
		"the replacement cannot run": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			task := w.tasks("db")[0]
			w.locked(func() { w.nodes["n2"].broken = true })
			w.must(w.move("data", "n2"))
			w.ends("data", true, "task db.1 cannot run on n2: no such image")
			w.rest()
			if now, _ := w.View().Tasks.Get(task.ID); now.Version != task.Version {
				w.t.Fatalf("the task was disturbed: %+v", now)
			}
		},
		"the data does not arrive": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.failJobs(api.JobActivate, true)
			w.must(w.move("data", "n2"))
			w.ends("data", true, "no space left")
			w.runs("db", "n1")
			w.rest()
		},
		"both nodes are lost as the data arrives, and the new home returns": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.must(w.move("data", "n2"))
			w.reaches("data", api.PhaseArriving)
			w.removeNode("n1")
			w.lose("n2")
			time.Sleep(time.Minute)
			w.reconnect("n2")
			w.runs("db", "n2")
		},
		"what was sent stays while the home is down": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.must(w.move("data", "n2"))
			w.reaches("data", api.PhaseStopping)
			w.lose("n1")
			w.ends("data", true, "n1")
			time.Sleep(time.Hour)
			if len(w.holders(copyPrefix+"data")) == 0 {
				w.t.Fatal("the only data within reach was deleted")
			}
		},
		"the new home is lost before the old one has tidied up": func(w *world) {
			w.deploy("db", "n1", mounts("data", "shoal.copies=2", acceptsLoss))
			w.rest()
			to := map[string]string{"n2": "n3", "n3": "n2"}[w.completeCopies("data")[0]]
			w.failJobs(api.JobKeepAsCopy, false)
			w.must(w.move("data", to))
			w.ends("data", false, "moved")
			w.removeNode(to)
			var newest *write
			w.locked(func() { newest = w.nodes["n1"].data("data") })
			w.await("it has failed over", func() bool { return w.volume("data").Home != to })
			w.failJobs("", false)
			w.rest()
			w.locked(func() {
				for _, d := range w.nodes["n1"].dirs {
					if d.data.includes(newest) {
						return
					}
				}
				w.t.Error("n1 has lost data that was newer than the copy")
			})
		},
	}.run(t)
}

// TestMoveDisturbed injects faults into each phase of a volume move. No write may be lost, and the service
// must be running in the end.
func TestMoveDisturbed(t *testing.T) {
	lost := func(id string) func(*world) {
		return func(w *world) {
			w.lose(id)
			time.Sleep(time.Minute)
			w.reconnect(id)
		}
	}
	all := scenarios{}
	for what, d := range map[string]struct {
		disturb func(w *world)
		// arrives is the earliest phase in which the move still succeeds despite the fault, or "" if it never
		// succeeds.
		arrives api.OperationPhase
	}{
		"cancel":        {func(w *world) { _ = volumeapi.Cancel(w.ctx, w.Control, "data") }, api.PhaseArriving},
		"old home lost": {lost("n1"), api.PhaseArriving},
		"new home lost": {lost("n2"), ""},
		"new leader":    {(*world).lead, api.PhaseCopying},
		"update":        {func(w *world) { w.change("db", restarted) }, api.PhaseCopying},
		"crash":         {func(w *world) { w.crash("n1") }, api.PhaseCopying},
		"scale to zero": {func(w *world) { w.change("db", replicas(0)) }, api.PhaseCopying},
		"scale up":      {func(w *world) { w.change("db", replicas(2)) }, api.PhaseCopying},
		"deploy again":  {func(w *world) { w.removeService("db"); w.create("db", mounts("data")) }, api.PhaseCopying},
	} {
		arrives := false
		for _, phase := range []api.OperationPhase{api.PhaseCopying, api.PhasePreparing, api.PhaseStopping, api.PhaseArriving} {
			arrives = arrives || phase == d.arrives
			home := map[bool]string{true: "n2", false: "n1"}[arrives]
			for _, exclusive := range []bool{false, true} {
				if exclusive && what == "scale up" {
					continue
				}
				all[fmt.Sprintf("%s while %s, exclusive=%t", what, phase, exclusive)] = func(w *world) {
					w.deploy("db", "n1", mounts("data"), labeled(fmt.Sprint("shoal.exclusive=", exclusive)))
					w.must(w.move("data", "n2"))
					w.reaches("data", phase)
					began := time.Now()
					d.disturb(w)
					w.rest()
					if v := w.volume("data"); v.Home != home || time.Since(began) > 2*time.Minute {
						w.t.Fatalf("after %s, the home is %s, want %s: %+v", time.Since(began), v.Home, home, v.Outcome)
					}
				}
			}
		}
	}
	all.run(t)
}
