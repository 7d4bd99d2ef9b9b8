package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// backedUp deploys the service db on n1 and backs up its volume.
func (w *world) backedUp(every time.Duration, labels ...string) {
	w.t.Helper()
	w.deploy("db", "n1", mounts("data", labels...))
	w.must(w.backUp("data", every))
	w.ends("data", false, "saved as b1")
}

func (w *world) hasBackups(want int) {
	w.t.Helper()
	if all, err := volumeapi.Backups(w.ctx, w.Control, "data", api.BackupRequest{}); err != nil || len(all) != want {
		w.t.Fatalf("%d backups, want %d: %v", len(all), want, err)
	}
}

// restored checks that the named volume on a node was restored from the first backup, and does not contain
// data that was written after that backup.
func (w *world) restored(nodeID, name string) {
	w.t.Helper()
	w.locked(func() {
		var first *write
		for at := w.nodes[nodeID].data(name); at != nil && at != w.backups["data"][0].data; at = at.before {
			first = at
		}
		if saved := w.backups["data"][0].data; !w.nodes[nodeID].data(name).includes(saved) || first != nil && first.number == saved.number+1 {
			w.t.Errorf("volume %s on %s is not from the backup", name, nodeID)
		}
	})
}

func TestBackups(t *testing.T) {
	scenarios{
		"by a schedule, whoever leads": func(w *world) {
			w.backedUp(time.Hour)
			for range 7 {
				time.Sleep(31 * time.Minute)
				w.lead()
			}
			w.hasBackups(4)
			w.must(volumeapi.Update(w.ctx, w.Control, "data", api.VolumeChange{NoSchedule: true}))
			time.Sleep(3 * time.Hour)
			w.hasBackups(4)
		},
		"one that fails is tried again": func(w *world) {
			w.backedUp(24 * time.Hour)
			w.failJobs(api.JobBackup, false)
			time.Sleep(25*time.Hour + time.Minute) // the failing backup is attempted after 0, 15, 30 and 60 minutes
			if b := w.volume("data").Backup; !strings.Contains(b.Problem, "no space") {
				w.t.Fatalf("problem: %q", b.Problem)
			}
			w.failJobs("", false)
			time.Sleep(55 * time.Minute)
			w.hasBackups(1)
			w.await("the problem is gone", func() bool { return w.volume("data").Backup.Problem == "" })
			w.hasBackups(2)
		},
		"those of earlier data are not displaced": func(w *world) {
			keep := func() {
				r := api.BackupRequest{BackupPlan: plan(time.Hour)}
				r.Keep = 2
				_, err := volumeapi.BackUp(w.ctx, w.Control, "data", r)
				w.must(err)
				w.await("two are kept", func() bool { b := w.volume("data").Backup; return b != nil && b.Plan.Keep == 2 && b.EarlierAt.IsZero() })
			}
			anew := func(start func()) {
				w.removeByHand("n1", "data")
				w.forgetData("data")
				start()
				w.runs("db", "n1")
				w.rest()
				if b := w.volume("data").Backup; b.Plan.Keep != 0 || b.EarlierAt.IsZero() || b.Plan.Every != time.Hour {
					w.t.Fatalf("%+v", b)
				}
			}
			w.deploy("db", "n1", mounts("data"))
			keep()
			w.removeService("db")
			time.Sleep(time.Minute)
			anew(func() { w.create("db", mounts("data"), constrained("node.hostname==n1")) })
			keep()
			w.change("db", replicas(0))
			time.Sleep(time.Minute)
			anew(func() {
				w.must(w.setHome("data", "n1", true))
				w.change("db", replicas(1))
			})
		},
		"no schedule without a first backup": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.failJobs(api.JobBackup, false)
			w.must(w.backUp("data", time.Hour))
			w.ends("data", true, "no space")
			if w.volume("data").Backup != nil {
				w.t.Fatal("the plan was kept")
			}
		},
		"one under way holds up no failover": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=5s")
			w.must(w.backUp("data", 0))
			w.lose("n1")
			w.runs("db", "n2")
		},
	}.run(t)
}

func TestRestore(t *testing.T) {
	scenarios{
		"on the same node": func(w *world) {
			w.backedUp(0)
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.ends("data", false, "the data that was there before is in volume data.until-")
			w.rest()
			w.restored("n1", "data")
			w.removeByHand("n1", w.volume("data").Former[0].Aside)
			w.await("what was set aside is not listed any more", func() bool { return len(w.volume("data").Former) == 0 })
		},
		"a backup that has shrunk is restored with a warning": func(w *world) {
			w.backedUp(0)
			w.locked(func() { w.backups["data"][0].Shrunk = "backup b1 is far smaller than backup b0" })
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.ends("data", false, "warning: backup b1 is far smaller")
		},
		"on another node": func(w *world) {
			w.backedUp(0)
			w.must(w.restore("data", api.BackupRequest{Force: true, Node: "n3"}))
			w.runs("db", "n3")
			w.rest()
			w.restored("n3", "data")
		},
		"the copies follow at once": func(w *world) {
			w.backedUp(0, "shoal.copies=3", "shoal.copies.every=1h")
			w.rest()
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			time.Sleep(time.Minute)
			w.restored("n2", copyPrefix+"data")
		},
		"to a new name": func(w *world) {
			w.backedUp(0)
			w.must(w.restore("old", api.BackupRequest{Source: "data", Node: "n2"}))
			w.create("look", mounts("old"))
			w.runs("look", "n2")
			w.restored("n2", "old")
			w.rest()
		},
		"after the home was lost": func(w *world) {
			w.backedUp(0)
			w.removeNode("n1")
			w.waits("db", "not in the swarm any more")
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.ends("data", false, "backup b1")
			w.rest()
			w.restored(w.volume("data").Home, "data")
		},
		"canceled, no task claims to have earlier data": func(w *world) {
			w.backedUp(0)
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.await("a task is to get the backup", func() bool { return len(w.tasks("db")) == 2 })
			w.must(volumeapi.Cancel(w.ctx, w.Control, "data"))
			w.rest()
			for _, t := range w.tasks("db") {
				if t.Status.State == "running" && t.Volumes[0].Notice != "" {
					w.t.Errorf("the task says that it has %s", t.Volumes[0].Notice)
				}
			}
		},
		"failed, while it is unknown which node has the data": func(w *world) {
			w.plant("n2", "data")
			w.plant("n3", "data")
			w.create("db", mounts("data"))
			w.waits("db", "it has data on")
			w.must(w.restore("data", api.BackupRequest{Force: true, Node: "n1"}))
			w.ends("data", true, "no such backup")
			w.never("db")
		},
	}.run(t)
}

func TestRemoval(t *testing.T) {
	unused := func(w *world) {
		w.withCopy(nil)
		w.removeService("db")
		time.Sleep(5 * time.Second)
	}
	gone := func(w *world, kept ...string) {
		w.await("the volume is gone", func() bool { return w.volume("data").ID == "" })
		w.same("nodes with data", func() []string { return append(w.holders("data"), w.holders(copyPrefix+"data")...) }, kept...)
	}
	remove := func(w *world, force bool) { w.must(volumeapi.Remove(w.ctx, w.Control, "data", force)) }
	scenarios{
		"with its copies": func(w *world) {
			unused(w)
			remove(w, false)
			gone(w)
		},
		"it waits for a node": func(w *world) {
			unused(w)
			w.lose("n1")
			remove(w, false)
			w.await("the volume has the reason", func() bool { return strings.Contains(w.volume("data").Problem, "node n1 is down") })
			w.reconnect("n1")
			gone(w)
		},
		"by force": func(w *world) {
			unused(w)
			w.lose("n2")
			remove(w, true)
			time.Sleep(time.Minute)
			remove(w, true)
			gone(w, "n2")
		},
		"a new service gets a new volume": func(w *world) {
			unused(w)
			remove(w, false)
			w.forgetData("data")
			w.create("db", mounts("data"))
			w.rest()
		},
	}.run(t)
}
