package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// status returns the status of a volume as it is shown to users.
func (w *world) status(name string) api.VolumeStatus {
	w.t.Helper()
	s, err := volumeapi.Get(w.ctx, w.Control, name, false)
	w.must(err)
	return s
}

// shows waits until a volume has the given state and its problem message contains the given words.
func (w *world) shows(name, state string, words ...string) {
	w.t.Helper()
	w.until(func() string {
		s := w.status(name)
		if s.State != state || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(s.Problem, word) }) {
			return "volume " + name + " is " + s.State + ": " + s.Problem
		}
		return ""
	})
}

// failedOverAfterSave takes a cluster backup while the service db runs on n1, and then fails the volume over
// to n2. n1 stays down.
func (w *world) failedOverAfterSave() (saved []byte) {
	w.t.Helper()
	w.withCopy(nil, "shoal.copies.failover=manual")
	w.rest()
	saved = w.saveCluster()
	w.lose("n1")
	w.crash("n1")
	time.Sleep(time.Minute)
	w.must(w.failOver("data", "", false))
	w.runs("db", "n2")
	w.copied("data", "n3")
	return saved
}

// TestClusterRestore tests volumes after the cluster is restored from a backup. The simulated nodes fail
// these tests if a task starts with data that lacks the last write.
func TestClusterRestore(t *testing.T) {
	scenarios{
		"nothing has changed, and the task goes on": func(w *world) {
			w.withCopy(nil)
			w.rest()
			task := w.tasks("db")[0]
			w.restoreCluster(w.saveCluster())
			w.rest()
			if now, _ := w.View().Tasks.Get(task.ID); now.Status.State != swarm.TaskStateRunning || now.DesiredState != swarm.TaskStateRunning {
				w.t.Fatalf("the task was disturbed: %+v", now)
			}
		},
		"after a move": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			saved := w.saveCluster()
			w.must(w.move("data", "n3"))
			w.runs("db", "n3")
			w.rest()
			w.restoreCluster(saved)
			w.runs("db", "n3")
			w.rest()
		},
		"the record says that the node with the data has to delete it": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.change("db", replicas(0))
			time.Sleep(time.Minute)
			w.must(w.move("data", "n2"))
			w.ends("data", false, "moved")
			saved := w.saveCluster()
			w.must(w.move("data", "n1"))
			w.ends("data", false, "moved")
			w.change("db", replicas(1))
			w.runs("db", "n1")
			w.restoreCluster(saved)
			w.removeService("db")
			time.Sleep(time.Hour)
			w.create("db", mounts("data"))
			w.runs("db", "n1")
			w.rest()
		},
		"the record says that the volume is being removed": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.removeService("db")
			time.Sleep(time.Minute)
			w.failJobs(api.JobDelete, false)
			w.must(volumeapi.Purge(w.ctx, w.Control, "data", false))
			saved := w.saveCluster()
			w.failJobs("", false)
			w.await("the volume is removed", func() bool { return w.volume("data").ID == "" })
			w.forgetData("data")
			w.deploy("db", "n1", mounts("data"))
			w.restoreCluster(saved)
			time.Sleep(time.Hour)
			w.create("db", mounts("data"))
			w.runs("db", "n1")
		},
		"after a move, and the new home is lost before its first transfer": func(w *world) {
			w.withCopy(nil)
			w.rest()
			saved := w.saveCluster()
			w.must(w.move("data", "n2"))
			w.runs("db", "n2")
			w.copied("data", "n1")
			w.lose("n2")
			w.crash("n2")
			w.restoreCluster(saved)
			w.shows("data", api.VolumeStateConflict, "shoal volume failover data n1")
			w.must(w.failOver("data", "", false))
			w.runs("db", "n1")
			w.reconnect("n2")
			time.Sleep(time.Hour)
			w.runs("db", "n1")
			w.rest()
		},
		"after a failover": func(w *world) {
			w.restoreCluster(w.failedOverAfterSave())
			w.runs("db", "n2")
			w.reconnect("n1")
			w.rest()
			w.runs("db", "n2")
			w.same("nodes with data set aside", func() []string { return w.holders(w.volume("data").Former[0].Aside) }, "n1")
		},
		"after a failover, while both nodes are down": func(w *world) {
			saved := w.failedOverAfterSave()
			w.lose("n2")
			w.lose("n3")
			w.restoreCluster(saved)
			time.Sleep(time.Hour)
			w.crash("n2")
			w.reconnect("n2")
			w.runs("db", "n2")
		},
		"only a replica shows that there is newer data": func(w *world) {
			saved := w.failedOverAfterSave()
			w.lose("n2")
			w.crash("n2")
			w.reconnect("n1")
			w.restoreCluster(saved)
			w.shows("data", api.VolumeStateConflict, "node n3 has a volume replica", "shoal volume failover data n3")
			w.never("db")
			w.reconnect("n2")
			w.runs("db", "n2")
			w.rest()
		},
		"the replica with newer data is promoted": func(w *world) {
			saved := w.failedOverAfterSave()
			w.lose("n2")
			w.crash("n2")
			w.reconnect("n1")
			w.restoreCluster(saved)
			w.shows("data", api.VolumeStateConflict)
			w.must(w.failOver("data", "n3", false))
			w.runs("db", "n3")
			w.reconnect("n2")
			w.rest()
			w.runs("db", "n3")
		},
	}.run(t)
}

func TestDivergedData(t *testing.T) {
	all := scenarios{}
	for chosen, other := range map[string]string{"n1": "n2", "n2": "n1"} {
		all["the user chooses "+chosen] = func(w *world) {
			saved := w.failedOverAfterSave()
			w.lose("n2")
			w.crash("n2")
			w.lose("n3")
			w.reconnect("n1")
			w.record.allowEarlier("data", true) // no reachable node knows about the newer data
			w.restoreCluster(saved)
			time.Sleep(time.Hour)
			w.runs("db", "n1")
			w.reconnect("n2")
			w.reconnect("n3")
			w.shows("data", api.VolumeStateConflict, "diverged", "update --home n1 data", "update --home n2 data")
			w.waits("db", "needs a decision")
			w.lose("n2") // losing a node must not resolve the conflict
			w.never("db")
			w.reconnect("n2")
			time.Sleep(time.Minute)
			var discarded *write
			w.locked(func() { discarded = w.nodes[other].data("data") })
			w.must(w.setHome("data", chosen, false))
			w.runs("db", chosen)
			w.rest()
			w.locked(func() {
				if w.nodes[other].data(w.volume("data").Former[0].Aside) != discarded {
					w.t.Errorf("%s has not kept its data", other)
				}
			})
		}
	}
	all.run(t)
}

// TestClusterRestoreWithoutIdentities restores a backup whose data has no identities, so only a user can
// tell which of two volumes is newer.
func TestClusterRestoreWithoutIdentities(t *testing.T) {
	scenarios{
		"after a move": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			saved := w.saveCluster()
			w.must(w.move("data", "n3"))
			w.runs("db", "n3")
			w.rest()
			w.restoreWithoutIdentities(saved)
			w.runs("db", "n3")
		},
		"after a failover": func(w *world) {
			w.restoreWithoutIdentities(w.failedOverAfterSave())
			w.reconnect("n1")
			w.waits("db", "it has data on n1 and n2: choose with")
			w.never("db")
		},
		"with a later failover": func(w *world) {
			w.withCopy(nil)
			w.restoreWithoutIdentities(w.saveCluster())
			time.Sleep(10 * time.Minute)
			saved := w.saveCluster()
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
			w.restoreCluster(saved)
			w.rest()
			w.runs("db", "n2")
		},
	}.run(t)
}

// cloneLostHome deploys db on n1, loses n1, and gives n3 a copy of its volume. The leader never sees both nodes with the data.
func (w *world) cloneLostHome() {
	w.deploy("db", "n1", mounts("data"))
	w.rest()
	w.lose("n1")
	w.locked(func() {
		clone := *w.nodes["n1"].dirs["data"]
		w.nodes["n3"].dirs["data"] = &clone
	})
	time.Sleep(time.Hour)
}

// blockFailover deploys a service on n1 with a volume replica on n2, which n2 fails to promote.
func (w *world) blockFailover() {
	w.withCopy(nil)
	w.rest()
	w.failJobs(api.JobActivate, false)
}

func TestRejoin(t *testing.T) {
	scenarios{
		"the home joins again": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.runs("db", w.rejoin("n1"))
			w.must(clusterapi.RemoveNode(w.ctx, w.Control, "n1", false))
			w.rest()
		},
		"it has got another network interface": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.locked(func() { w.nodes["n1"].hardware = "two interfaces" })
			w.runs("db", w.rejoin("n1"))
			w.must(clusterapi.RemoveNode(w.ctx, w.Control, "n1", false))
			w.rest()
		},
		"it has rebooted with another network interface before it leaves": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.locked(func() { w.nodes["n1"].hardware = "two interfaces" })
			w.editNode("n1", func(n *api.Node) { n.Machine = api.Machine{Boot: "second boot", Hardware: "two interfaces"} })
			w.await("the boot ID is recorded", func() bool { return w.volume("data").HomeBoot == "second boot" })
			w.rest()
			w.runs("db", w.rejoin("n1"))
		},
		"it reboots with another network interface after it has left": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.editNode("n1", func(n *api.Node) { n.Machine.Boot = "earlier boot" })
			w.rest()
			w.locked(func() { w.nodes["n1"].hardware = "two interfaces" })
			id := w.rejoin("n1")
			w.waits("db", "or the home node with changed network interfaces. Start the home node or join it again, or use the data on node "+id)
			w.must(w.setHome("data", id, false))
			w.runs("db", id)
		},
		"one of its volumes is empty": func(w *world) {
			readOnly := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[1].ReadOnly = true }
			w.deploy("db", "n1", mounts("data", "shoal.copies=2"), mounts("uploads", "shoal.home=true"), readOnly)
			w.rest()
			id := w.rejoin("n1")
			w.runs("db", id)
			w.must(clusterapi.RemoveNode(w.ctx, w.Control, "n1", false))
			w.rest()
		},
		"it has not stored its latest identity": func(w *world) {
			w.withCopy(nil)
			w.rest()
			w.failJobs(api.JobIdentify, false)
			w.restoreCluster(w.saveCluster())
			w.runs("db", w.rejoin("n1"))
		},
		"a restore has given its ID to another machine": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			saved := w.saveCluster()
			w.lose("n3")
			w.crash("n1")
			var disk map[string]*dir
			w.locked(func() { disk, w.nodes["n1"].dirs = w.nodes["n1"].dirs, map[string]*dir{} })
			w.restoreCluster(saved)
			w.editNode("n1", func(n *api.Node) { n.Machine = api.Machine{Boot: "spare", Hardware: "spare"} })
			w.shows("data", api.VolumeStateMissing)
			w.locked(func() { w.nodes["n3"].dirs, w.nodes["n3"].hardware = disk, "n1" })
			w.runs("db", w.rejoin("n3"))
		},
		"its old entry is removed at once": func(w *world) {
			w.withCopy(nil)
			w.rest()
			id := w.rejoin("n1")
			w.removeNode("n1")
			w.runs("db", id)
			w.rest()
		},
		"a removal without force keeps the failover delay": func(w *world) {
			w.withCopy(nil)
			w.lose("n1")
			time.Sleep(time.Minute)
			w.must(clusterapi.RemoveNode(w.ctx, w.Control, "n1", false))
			time.Sleep(5 * time.Minute)
			if home := w.volume("data").Home; home != "n1" {
				w.t.Fatalf("the volume has already failed over to %s", home)
			}
			time.Sleep(5 * time.Minute)
			w.runs("db", "n2")
		},
		"after a failover, its data is set aside": func(w *world) {
			w.withCopy(nil)
			w.removeNode("n1")
			w.runs("db", "n2")
			id := w.rejoin("n1")
			w.await("the data is listed", func() bool { former := w.status("data").Former; return len(former) == 1 && former[0].Volume != "data" })
			w.same("nodes with data set aside", func() []string { return w.holders(w.volume("data").Former[0].Aside) }, id)
			w.rest()
		},
		"a failover that cannot finish returns to it": func(w *world) {
			w.blockFailover()
			w.removeNode("n1")
			w.reaches("data", api.PhaseArriving)
			id := w.rejoin("n1")
			w.ends("data", true, "no space left")
			w.failJobs("", false)
			w.runs("db", id)
			w.rest()
		},
		"a failover that cannot finish returns to it while its old entry exists": func(w *world) {
			w.blockFailover()
			w.lose("n1")
			w.crash("n1")
			w.must(w.failOver("data", "", true))
			id := w.rejoin("n1")
			w.ends("data", true, "no space left")
			w.failJobs("", false)
			w.runs("db", id)
			w.must(clusterapi.RemoveNode(w.ctx, w.Control, "n1", false))
			w.rest()
		},
		"a failover that cannot finish does not return to a clone": func(w *world) {
			w.blockFailover()
			w.removeNode("n1")
			w.reaches("data", api.PhaseArriving)
			w.locked(func() {
				clone := *w.nodes["n1"].dirs["data"]
				w.nodes["n3"].dirs["data"] = &clone
			})
			time.Sleep(time.Hour)
			w.never("db")
			w.failJobs("", false)
			w.runs("db", "n2")
		},
		"a clone does not take the place of a home that was removed": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.locked(func() {
				clone := *w.nodes["n1"].dirs["data"]
				w.nodes["n3"].dirs["data"] = &clone
			})
			time.Sleep(time.Hour)
			w.same("nodes with data set aside", func() []string { return w.holders(w.volume("data").Former[0].Aside) }, "n3")
			w.lose("n1")
			w.removeNode("n1")
			w.never("db")
		},
		"a clone that joined while the home was down waits for a user": func(w *world) {
			w.cloneLostHome()
			w.removeNode("n1")
			w.waits("db", "may be a clone with old data")
			w.never("db")
			w.must(w.setHome("data", "n3", false))
			w.runs("db", "n3")
		},
		"the home joins again after its clone": func(w *world) {
			w.cloneLostHome()
			w.removeNode("n1")
			w.waits("db", "may be a clone with old data")
			w.runs("db", w.rejoin("n1"))
			time.Sleep(time.Hour)
			w.same("nodes with data set aside", func() []string { return w.holders(w.volume("data").Former[0].Aside) }, "n3")
		},
		"the home returns after a clone with its hostname has joined": func(w *world) {
			w.cloneLostHome()
			w.editNode("n3", func(n *api.Node) { n.Description.Hostname = "n1" })
			w.await("the volume has a conflict", func() bool { return len(w.volume("data").Conflict) > 0 })
			w.reconnect("n1")
			w.await("the conflict has ended", func() bool { return len(w.volume("data").Conflict) == 0 })
			w.runs("db", "n1")
		},
		"a clone of the home does not take its place": func(w *world) {
			w.deploy("db", "n1", mounts("data"))
			w.rest()
			w.locked(func() {
				clone := *w.nodes["n1"].dirs["data"]
				w.nodes["n3"].dirs["data"] = &clone
			})
			time.Sleep(time.Hour)
			w.lose("n1")
			w.never("db")
		},
	}.run(t)
}
