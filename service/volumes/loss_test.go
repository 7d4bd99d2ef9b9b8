package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// held returns the data in the named volume on a node.
func (w *world) held(nodeID, name string) (data *write) {
	w.locked(func() { data = w.nodes[nodeID].data(name) })
	return data
}

// onlyInTrash waits until the volume trash has exactly one entry, and returns that entry.
func (w *world) onlyInTrash() (entry api.TrashEntry) {
	w.t.Helper()
	w.await("the trash has one entry", func() bool { return len(volumeapi.Trash(w.ctx, w.Control)) == 1 })
	return volumeapi.Trash(w.ctx, w.Control)[0]
}

func TestLostData(t *testing.T) {
	// unmounted simulates a reboot after which the volume's disk is not mounted.
	unmounted := func(w *world) (replica *write, mount func()) {
		w.withCopy(nil)
		w.rest()
		w.crash("n1")
		mount = w.empty("n1", "data")
		replica = w.held("n2", copyPrefix+"data")
		w.shows("data", api.VolumeStateMissing, "was emptied")
		w.never("db")
		if w.held("n2", copyPrefix+"data") != replica {
			w.t.Fatal("the replica was changed")
		}
		return replica, mount
	}
	scenarios{
		"the disk is mounted again": func(w *world) {
			_, mount := unmounted(w)
			mount()
			began := time.Now()
			w.runs("db", "n1")
			if took := time.Since(began); took > 15*time.Second {
				w.t.Errorf("the service has waited %s for its backoff", took)
			}
			w.shows("data", "ready")
			w.rest()
			// The restart backoff must apply again to later failures.
			w.locked(func() { w.nodes["n1"].broken = true })
			w.crash("n1")
			time.Sleep(5 * time.Minute)
			if slices.ContainsFunc(w.tasks("db"), func(t *api.Task) bool { return t.Failures > 20 }) {
				w.t.Error("tasks are replaced without a pause")
			}
		},
		"the replica is promoted": func(w *world) {
			unmounted(w)
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
			w.rest()
		},
		"a failover that cannot finish ends when the disk is back": func(w *world) {
			_, mount := unmounted(w)
			w.failJobs(api.JobActivate, true)
			w.must(w.failOver("data", "", true))
			w.never("db")
			mount()
			w.ends("data", true, "no space left")
			w.failJobs("", false)
			w.runs("db", "n1")
			w.rest()
			w.runs("db", "n1")
		},
		"deploying again does not start empty": func(w *world) {
			unmounted(w)
			w.removeService("db")
			time.Sleep(time.Hour)
			w.create("db", mounts("data"))
			w.never("db")
			w.copied("data", "n2")
		},
		"the user starts anew": func(w *world) {
			replica, _ := unmounted(w)
			w.forgetData("data")
			w.must(volumeapi.Confirm(w.ctx, w.Control, "data"))
			w.runs("db", "n1")
			if entry := w.onlyInTrash(); w.held(entry.NodeID, entry.Name) != replica {
				w.t.Fatalf("the trash does not have the replica: %+v", entry)
			}
			w.rest()
		},
		"a confirmation without the home node names the remedy": func(w *world) {
			unmounted(w)
			w.lose("n1")
			w.shows("data", "down")
			err := volumeapi.Confirm(w.ctx, w.Control, "data")
			if err == nil || !strings.Contains(err.Error(), "shoal volume failover data") {
				w.t.Fatalf("the error does not say what to do: %v", err)
			}
		},
		"a stopped service loses its volume": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.change("db", replicas(0))
			time.Sleep(time.Hour)
			w.removeByHand("n1", "data")
			w.shows("data", api.VolumeStateMissing, api.VolumeRemoved)
		},
		"another container creates the volume again": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.crash("n1")
			w.removeByHand("n1", "data")
			w.locked(func() { w.nodes["n1"].dir("data") })
			w.shows("data", api.VolumeStateMissing, api.VolumeRecreated)
			w.never("db")
		},
		"a failover does not go back to a volume that was created again": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.crash("n1")
			w.removeByHand("n1", "data")
			w.locked(func() { w.nodes["n1"].dir("data") })
			w.shows("data", api.VolumeStateMissing, api.VolumeRecreated)
			w.must(w.failOver("data", "", true))
			w.lose("n2")
			w.never("db")
			w.reconnect("n2")
			w.runs("db", "n2")
		},
		"deploying again while the home is down does not start empty": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.crash("n1")
			w.empty("n1", "data")
			w.shows("data", api.VolumeStateMissing)
			w.lose("n1")
			w.removeService("db")
			time.Sleep(time.Minute)
			w.create("db", mounts("data"))
			time.Sleep(time.Minute)
			w.reconnect("n1")
			w.never("db")
		},
		"the disk is rolled back to an older generation": func(w *world) {
			w.withCopy(nil)
			w.rest()
			var snapshot dir
			w.locked(func() { snapshot = *w.nodes["n1"].dirs["data"] })
			saved := w.saveCluster()
			w.restoreCluster(saved)
			time.Sleep(time.Hour)
			w.crash("n1")
			w.locked(func() {
				w.noteDestroyed(w.nodes["n1"], "data")
				w.nodes["n1"].dirs["data"] = &snapshot
			})
			w.shows("data", api.VolumeStateMissing, api.VolumeRolledBack)
			w.restoreCluster(w.saveCluster())
			w.never("db")
			w.failJobs(api.JobActivate, false)
			w.must(w.failOver("data", "", true))
			w.never("db") // a failed failover must not cause the older data to be accepted
			w.failJobs("", false)
			w.runs("db", "n2")
			w.rest()
		},
		"a label does not accept a removed volume": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.crash("n1")
			w.removeByHand("n1", "data")
			w.shows("data", api.VolumeStateMissing)
			w.must(w.relabel("data", "shoal.may-shrink=true"))
			w.locked(func() { w.nodes["n1"].dir("data") })
			w.never("db")
		},
		"an empty volume with a replica is deployed again": func(w *world) {
			readOnly := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true }
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"), readOnly)
			w.rest()
			w.removeService("db")
			time.Sleep(time.Minute)
			w.create("db", mounts("data", "shoal.copies=2"), readOnly)
			w.rest()
			if w.record.has("unverified=true") {
				w.t.Error("there was a conflict")
			}
		},
		"a replica that release 0.4.0 has frozen resumes after the upgrade": func(w *world) {
			w.withCopy(nil)
			w.shrink("data")
			w.failJobs("", false)
			w.edit(func(tx *store.Tx) error { return tx.Delete(api.KindDataVersion, api.DataVersionID) })
			if err := migration.Prepare(w.t.Context(), w.Store); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(30 * time.Second)
			if c := w.volume("data").Copies[0]; c.Frozen || c.Shrunk || c.Problem != "" {
				w.t.Fatalf("%+v", c)
			}
			w.onlyInTrash()
			w.lose("n1")
			w.runs("db", "n2")
		},
	}.run(t)
}

func TestLostReplica(t *testing.T) {
	scenarios{
		"it is sent again before it is due": func(w *world) {
			w.withCopy(nil, "shoal.copies.every=24h")
			w.removeByHand("n2", copyPrefix+"data")
			w.await("the loss is reported", func() bool { return strings.Contains(w.status("data").Copies[0].Problem, "removed or damaged") })
			w.rest()
		},
		"there is no failover to it": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=0s")
			w.removeByHand("n2", copyPrefix+"data")
			w.lose("n1")
			w.never("db")
			if v := w.volume("data"); v.Home != "n1" {
				w.t.Fatalf("the home has changed: %+v", v)
			}
			w.reconnect("n1")
			w.runs("db", "n1")
			w.rest()
		},
		"its node joins again": func(w *world) {
			w.availability("n3", swarm.NodeAvailabilityDrain)
			w.withCopy(nil)
			w.rest()
			id := w.rejoin("n2")
			time.Sleep(5 * time.Minute)
			if trash := volumeapi.Trash(w.ctx, w.Control); len(trash) > 0 || w.held(id, copyPrefix+"data") == nil {
				w.t.Errorf("the replica was not kept: %+v", trash)
			}
		},
		"an incomplete one of an unknown generation is replaced": func(w *world) {
			w.availability("n3", swarm.NodeAvailabilityDrain)
			w.withCopy(nil)
			w.rest()
			saved := w.saveCluster()
			w.restoreCluster(saved)
			time.Sleep(time.Hour)
			w.crash("n1")
			w.removeByHand("n1", "data")
			w.empty("n2", copyPrefix+"data")
			w.restoreCluster(saved)
			time.Sleep(time.Minute)
			w.forgetData("data")
			w.must(w.setHome("data", "n2", true))
			w.rest()
		},
		"a failover goes on if the home returns without its data": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=0s")
			w.rest()
			w.failJobs(api.JobActivate, false)
			w.lose("n1")
			w.crash("n1")
			w.removeByHand("n1", "data")
			w.reaches("data", api.PhaseArriving)
			w.reconnect("n1")
			w.never("db")
			w.failJobs("", false)
			w.runs("db", "n2")
			w.rest()
		},
		"a failover that cannot finish ends when the home returns": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=0s")
			w.failJobs(api.JobActivate, false)
			w.lose("n1")
			w.reaches("data", api.PhaseArriving)
			time.Sleep(time.Hour)
			w.reconnect("n1")
			w.runs("db", "n1")
			w.rest()
		},
	}.run(t)
}

func TestStayingTaskDoesNotFailOver(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.withCopy([]option{labeled("shoal.stay=true")}, "shoal.copies.failover=5s")
		w.lose("n1")
		time.Sleep(time.Hour)
		w.shows("data", "down", "no automatic failover", "shoal volume failover data")
		w.reconnect("n1")
		w.rest()
		w.runs("db", "n1")
	})
}

func TestUndelete(t *testing.T) {
	moved := func(w *world) (api.TrashEntry, *write) {
		w.deploy("db", "n1", mounts("data"))
		w.must(w.move("data", "n2"))
		entry := w.onlyInTrash()
		return entry, w.held("n1", entry.Name)
	}
	undelete := func(w *world, name string, r api.Undelete) error {
		_, err := volumeapi.Undelete(w.ctx, w.Control, name, r)
		return err
	}
	scenarios{
		"under another name": func(w *world) {
			entry, data := moved(w)
			w.must(undelete(w, entry.Name, api.Undelete{To: "earlier"}))
			w.ends("earlier", false, "is on n1")
			if w.held("n1", "earlier") != data {
				w.t.Fatal("the volume does not have the data from the trash")
			}
			w.runs("db", "n2")
		},
		"in place of the volume, and back": func(w *world) {
			entry, _ := moved(w)
			if err := undelete(w, entry.Name, api.Undelete{}); err == nil || !strings.Contains(err.Error(), "--force") {
				w.t.Fatal(err)
			}
			w.must(undelete(w, entry.Name, api.Undelete{Force: true}))
			w.runs("db", "n1")
			w.rest()
			w.must(undelete(w, w.volume("data").Former[0].Aside, api.Undelete{Force: true}))
			w.runs("db", "n2")
			w.rest()
		},
		"data that expires meanwhile leaves the volume as it is": func(w *world) {
			entry, _ := moved(w)
			w.must(w.move("data", "n1"))
			w.runs("db", "n1")
			w.rest()
			before := w.held("n1", "data")
			w.must(undelete(w, entry.Name, api.Undelete{Force: true}))
			w.locked(func() { delete(w.nodes["n1"].dirs, entry.Name) })
			w.ends("data", true, "has expired or was removed")
			w.runs("db", "n1")
			w.rest()
			if v := w.volume("data"); !w.held("n1", "data").includes(before) || len(v.Former) > 0 {
				w.t.Fatalf("the volume is not as it was: %+v", v)
			}
		},
		"data that expires meanwhile leaves the node's replica as it is": func(w *world) {
			w.withCopy(nil, "shoal.copies.failover=manual")
			w.rest()
			const name = api.TrashPrefix + "data.x"
			w.locked(func() { w.nodes["n2"].dirs[name] = &dir{data: &write{}} })
			w.lose("n1")
			w.crash("n1")
			time.Sleep(time.Minute)
			w.must(undelete(w, name, api.Undelete{Force: true}))
			w.locked(func() { delete(w.nodes["n2"].dirs, name) })
			w.ends("data", true, "keeps its data")
			time.Sleep(time.Hour)
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
		},
		"a purge leaves nothing in the trash": func(w *world) {
			w.withCopy(nil)
			w.removeService("db")
			time.Sleep(time.Minute)
			w.must(volumeapi.Purge(w.ctx, w.Control, "data", false))
			w.await("the volume is removed", func() bool { return w.volume("data").ID == "" })
			if trash := volumeapi.Trash(w.ctx, w.Control); len(trash) > 0 {
				w.t.Fatalf("%+v", trash)
			}
		},
		"a removed volume": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.removeService("db")
			time.Sleep(time.Minute)
			w.must(volumeapi.Remove(w.ctx, w.Control, "data", false))
			w.await("the volume is removed", func() bool { return w.volume("data").ID == "" })
			w.must(undelete(w, w.onlyInTrash().Name, api.Undelete{}))
			w.ends("data", false, "is on n1")
			w.create("db", mounts("data"))
			w.runs("db", "n1")
		},
	}.run(t)
}

func TestRedeployingDoesNotGiveUpDataOnANodeThatIsDown(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		w.rest()
		saved := w.saveCluster()
		w.must(w.move("data", "n2"))
		w.runs("db", "n2")
		w.rest()
		w.lose("n2")
		w.crash("n2")
		w.restoreCluster(saved)
		w.shows("data", api.VolumeStateMissing, "Start the nodes that are down")
		w.removeService("db")
		time.Sleep(time.Minute)
		w.create("db", mounts("data"))
		w.never("db")
		w.reconnect("n2")
		w.runs("db", "n2")
	})
}

func TestRemovedVolumeMayGetADriverWhileANodeIsDown(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		w.rest()
		w.lose("n3")
		w.removeService("db")
		time.Sleep(time.Minute)
		w.removeByHand("n1", "data")
		w.forgetData("data")
		time.Sleep(2 * time.Minute)
		w.locked(func() { w.nodes["n1"].dir("data").driver = "nfs" })
		w.create("db", mounts("data"))
		w.await("the volume is shared", func() bool { return w.volume("data").State == api.VolumeShared })
	})
}
