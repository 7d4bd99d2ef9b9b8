package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// TestReplicasOfTwoVolumes tests a service with two volumes. Only the volume "data" is configured to have a
// replica, but a failover also needs a replica of the volume "wal".
func TestReplicasOfTwoVolumes(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many long scenarios")
	}
	loseData := func(w *world) {
		w.withCopy([]option{mounts("wal")})
		w.rest()
		w.crash("n1")
		w.empty("n1", "data")
		w.shows("data", api.VolumeStateMissing, "shoal volume failover --force data")
	}
	failsOverLate := func(hasEffect bool) func(*world) {
		return func(w *world) {
			loseData(w)
			w.failJobs(api.JobActivate, hasEffect)
			w.must(w.failOver("data", "", true))
			w.never("db")
			w.failJobs("", false)
			w.runs("db", "n2")
			if data, wal := w.volume("data"), w.volume("wal"); data.Notice == "" || data.Outcome.Failed || wal.Home != "n2" {
				w.t.Errorf("%+v, %+v", data, wal)
			}
			w.rest()
		}
	}
	scenarios{
		"a failover is repeated while the old home lacks data": failsOverLate(false),
		"a failover whose answer is lost is not given up":      failsOverLate(true),
		"they outlast a redeployment after a loss": func(w *world) {
			loseData(w)
			w.removeService("db")
			time.Sleep(time.Hour)
			w.create("db", mounts("wal"), mounts("data"))
			w.never("db")
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
		},
		"they outlast a restore that fails": func(w *world) {
			loseData(w)
			w.must(w.restore("data", api.BackupRequest{Force: true}))
			w.ends("data", true, "no such backup")
			time.Sleep(time.Hour)
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
		},
		"they outlast a service that mounts only the lost one": func(w *world) {
			loseData(w)
			w.removeService("db")
			time.Sleep(time.Minute)
			w.create("look", mounts("data"))
			time.Sleep(time.Hour)
			w.removeService("look")
			time.Sleep(time.Minute)
			w.create("db", mounts("wal"), mounts("data"))
			w.never("db")
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
		},
		"they outlast the service": func(w *world) {
			w.withCopy([]option{mounts("wal")})
			w.rest()
			w.removeService("db")
			time.Sleep(time.Hour)
			w.lose("n1")
			w.create("db", mounts("data", "shoal.copies=2", acceptsLoss), mounts("wal"))
			time.Sleep(time.Hour)
			w.runs("db", "n2")
		},
		"without the service, one volume can move alone": func(w *world) {
			w.withCopy([]option{mounts("wal")})
			w.rest()
			w.removeService("db")
			time.Sleep(time.Minute)
			w.must(w.move("wal", "n3"))
			w.ends("wal", false, "moved from n1 to n3")
			w.rest()
			if data, wal := w.volume("data"), w.volume("wal"); data.Home != "n1" || len(wal.Copies) > 0 {
				w.t.Errorf("%+v, %+v", data, wal)
			}
		},
		"without the service, the others stay together after one has moved": func(w *world) {
			w.withCopy([]option{mounts("cache"), mounts("wal")})
			w.rest()
			w.removeService("db")
			time.Sleep(time.Minute)
			w.must(w.move("cache", "n3"))
			time.Sleep(time.Hour)
			w.copied("wal", "n2")
		},
		"without the service, they go with the label": func(w *world) {
			w.withCopy([]option{mounts("wal")})
			w.rest()
			w.removeService("db")
			time.Sleep(time.Minute)
			w.must(w.relabel("data", "shoal.copies=1"))
			w.await("no replica is left", func() bool { return len(w.volume("data").Copies)+len(w.volume("wal").Copies) == 0 })
		},
		"both shrink, and one is restored from the trash": func(w *world) {
			w.withCopy([]option{mounts("wal")})
			w.rest()
			replica := w.held("n2", copyPrefix+"wal")
			w.empty("n1", "data")
			w.plant("n1", "data")
			w.empty("n1", "wal")
			w.plant("n1", "wal")
			time.Sleep(time.Hour)
			trash := volumeapi.Trash(w.ctx, w.Control)
			i := slices.IndexFunc(trash, func(e api.TrashEntry) bool { return e.Volume == "wal" })
			if i < 0 || !w.held("n2", trash[i].Name).includes(replica) {
				w.t.Fatalf("the trash does not have the replica: %+v", trash)
			}
		},
	}.run(t)
}

// shrink replaces a volume's data on n1 with much less data, and stores the frozen replica that release 0.4.0 leaves
// after three days. Transfers keep failing until the test calls failJobs.
func (w *world) shrink(name string) {
	w.failJobs(api.JobSend, false)
	w.empty("n1", name)
	w.plant("n1", name)
	time.Sleep(72 * time.Hour)
	w.edit(func(tx *store.Tx) error {
		u := volumes.NewSurvey(&tx.View).Volume(name)
		c := &u.Edit().Copies[0]
		c.Shrunk, c.Frozen = true, true
		c.Problem = "volume " + name + " has shrunk from much to little"
		c.TriedAt = time.Now()
		return tx.Put(u.Volume)
	})
}

func TestStaleReplicaIsNotPromotedAutomatically(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many long scenarios")
	}
	staysOnN1 := func(w *world, reason string) {
		w.t.Helper()
		time.Sleep(time.Hour)
		w.shows("data", "down", reason, "no automatic failover")
	}
	scenarios{
		"after another error of the transfer": func(w *world) {
			w.withCopy(nil)
			w.shrink("data")
			time.Sleep(time.Hour)
			w.lose("n1")
			staysOnN1(w, "the volume shrank")
		},
		"after a restore of the cluster": func(w *world) {
			w.withCopy(nil)
			w.shrink("data")
			w.lose("n1")
			time.Sleep(time.Minute)
			// A node records when a replication transfer began, while the leader records when the data was
			// read, so the node's time is slightly earlier.
			w.locked(func() {
				replica := w.nodes["n2"].dirs[copyPrefix+"data"]
				replica.at = replica.at.Add(-time.Millisecond)
			})
			w.restoreCluster(w.saveCluster())
			staysOnN1(w, "the volume shrank")
		},
		"while a much newer one is down": func(w *world) {
			w.deploy("db", "n1", mounts("data", "shoal.copies=3"))
			w.rest()
			w.lose("n2")
			time.Sleep(72 * time.Hour)
			w.lose("n1")
			w.crash("n1")
			w.lose("n3")
			newest := w.held("n3", copyPrefix+"data")
			time.Sleep(time.Minute)
			w.reconnect("n2")
			staysOnN1(w, "node n3 has a much newer volume replica")

			w.must(w.failOver("data", "", false))
			w.runs("db", "n2")
			if notice := w.volume("data").Notice; !strings.Contains(notice, "the newer volume replica on n3 goes to the trash") {
				w.t.Errorf("notice: %s", notice)
			}
			w.reconnect("n3")
			if entry := w.onlyInTrash(); w.held("n3", entry.Name) != newest {
				w.t.Errorf("the trash does not have the newer replica: %+v", entry)
			}
		},
	}.run(t)
}

func TestNewerReplicaSurvivesARestoredRecord(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.deploy("db", "n1", mounts("data", "shoal.copies=3", acceptsLoss))
		w.rest()
		saved := w.saveCluster()
		time.Sleep(time.Hour)
		w.lose("n2")
		time.Sleep(72 * time.Hour)
		w.lose("n1")
		w.crash("n1")
		w.lose("n3")
		newest := w.held("n3", copyPrefix+"data")
		w.record.blind.Store(true)
		w.restoreCluster(saved)
		w.reconnect("n2")
		w.runs("db", "n2")
		w.reconnect("n3")
		if entry := w.onlyInTrash(); w.held("n3", entry.Name) != newest {
			t.Errorf("the trash does not have the newer replica: %+v", entry)
		}
	})
}

func TestUndeleteOfOneOfTwoVolumes(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.deploy("db", "n2", mounts("data"), mounts("wal"))
		w.must(w.move("data", "n3"))
		w.runs("db", "n3")
		w.must(w.move("data", "n1"))
		w.runs("db", "n1")
		w.rest()
		trash := volumeapi.Trash(w.ctx, w.Control)
		entry := trash[slices.IndexFunc(trash, func(e api.TrashEntry) bool { return e.Volume == "data" && e.Node == "n3" })]
		const advice = `stays down until volume wal is on node n3, too: undelete its data there, or run "shoal volume move wal n3"`
		if _, err := volumeapi.Undelete(w.ctx, w.Control, entry.Name, api.Undelete{}); err == nil || !strings.Contains(err.Error(), advice) {
			t.Fatalf("without --force: %v", err)
		}
		started, err := volumeapi.Undelete(w.ctx, w.Control, entry.Name, api.Undelete{Force: true})
		if !strings.Contains(strings.Join(started.Warnings, "\n"), "from another moment") {
			w.t.Errorf("the warnings do not name the rest of the group: %q", started.Warnings)
		}
		w.must(err)
		w.waits("db", `"shoal volume move wal n3" brings them together`)
		w.ends("data", false, "is on n3")
		w.must(w.move("wal", ""))
		w.runs("db", "n3")
	})
}
