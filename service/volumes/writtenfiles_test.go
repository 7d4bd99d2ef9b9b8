package volumes_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

var (
	siteMount = api.ProjectMount{Source: "./site"}
	siteFiles = api.ProjectFilesName("shop", siteMount)
)

func mountsSite(labels ...string) option {
	return labeled(append(labels, api.StackLabel+"=shop", api.ProjectFilesLabel+`=[{"Source":"./site","Target":"/site"}]`)...)
}

// writeSite makes a node report that a container has written to the project files.
func (w *world) writeSite(nodeID string) {
	w.locked(func() { w.nodes[nodeID].dir(siteFiles).data = &write{} })
	w.editNode(nodeID, func(n *api.Node) { n.WrittenFiles = []string{api.ProjectFolder("shop", "", siteMount)} })
}

func (w *world) awaitSiteHome(nodeID string) {
	w.t.Helper()
	w.await("the files have their home node", func() bool {
		v := w.volume(siteFiles)
		return v.Home == nodeID && v.Identified && v.Type == api.DataProjectFiles
	})
}

// recreate replaces the tasks of a service, and waits until they run on the given nodes.
func (w *world) recreate(name string, nodeIDs ...string) {
	w.t.Helper()
	w.change(name, restarted)
	s, _ := w.View().Services.One(store.ByName, name)
	w.await("the old tasks have exited", func() bool {
		return !slices.ContainsFunc(w.tasks(name), func(t *api.Task) bool { return t.Revision != s.Revision && !api.Terminal(t.Status.State) })
	})
	w.runs(name, nodeIDs...)
}

func TestUnwrittenFilesOnlyAttractTasks(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("app", "n2", mountsSite())
		w.create("worker", mountsSite(), mounts("queue"))
		w.runs("worker", "n2")
		w.create("web", mountsSite(), replicas(2))
		w.runs("web", "n1", "n2")
		w.recreate("app", "n2")
		w.availability("n2", swarm.NodeAvailabilityDrain)
		w.runs("app", "n1")
	})
}

func TestServicesFollowWrittenFiles(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("app", "n1", mountsSite())
		w.deploy("reader", "n2", mountsSite())
		staying := map[string][]option{
			"constrained": {mountsSite(), constrained("node.hostname==n2")},
			"database":    {mountsSite(), mounts("tables")},
			"disposable":  {mountsSite(api.NoHomeLabel + "=/site")},
		}
		for name, options := range staying {
			w.deploy(name, "n2", options...)
		}
		w.writeSite("n1")
		w.awaitSiteHome("n1")
		w.runs("reader", "n1")
		w.availability("n1", swarm.NodeAvailabilityPause)
		for name := range staying {
			if tasks := w.tasks(name); len(tasks) != 1 {
				w.t.Errorf("service %s has %d tasks", name, len(tasks))
			}
			w.recreate(name, "n2")
		}
	})
}

func TestFilesWrittenBeforeTheUpgradeRestartNothing(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("app", "n1", mountsSite())
		w.deploy("reader", "n2", mountsSite())
		w.deploy("idle", "n2", mountsSite())
		w.edit(func(tx *store.Tx) (err error) {
			for _, task := range slices.Collect(tx.Tasks.All()) {
				task = api.Clone(task)
				task.SetData(api.TaskData{}) // A stored task may have none.
				err = errors.Join(err, tx.Put(task))
			}
			return err
		})
		w.writeSite("n1")
		w.awaitSiteHome("n1")
		if n := len(w.tasks("app")) + len(w.tasks("reader")); n != 2 {
			w.t.Errorf("the services have %d tasks", n)
		}
		w.recreate("reader", "n1")
		w.must(w.move(siteFiles, "n2"))
		w.awaitSiteHome("n2")
		w.runs("app", "n2")
		w.runs("idle", "n2")
	})
}

func TestFilesWrittenOnSeveralNodesStopNothing(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.create("web", mountsSite(), replicas(2))
		w.runs("web", "n1", "n2")
		w.writeSite("n1")
		w.await("the files have a record", func() bool { return w.volume(siteFiles).Home == "n1" })
		w.writeSite("n2")
		w.awaitSiteHome("n1")
		w.recreate("web", "n1", "n2")
		web, _ := w.View().Services.One(store.ByName, "web")
		if got := strings.Join(volumes.FileWarningsOf(w.View(), web), "\n"); !strings.Contains(got, "nodes n1 and n2") {
			w.t.Errorf("the warnings are %q", got)
		}
		w.must(w.setHome(siteFiles, "n1", false))
		w.runs("web", "n1", "n1")
		w.await("n2 has set its files aside", func() bool {
			return slices.ContainsFunc(w.volume(siteFiles).Former, func(h api.FormerHome) bool { return h.Aside != "" })
		})
	})
}

// TestTaskServesUntilItsReplacementHasTheFiles has a first write on the node of an earlier task, as after an outage.
func TestTaskServesUntilItsReplacementHasTheFiles(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("app", "n2", mountsSite())
		w.writeSite("n1")
		w.await("the task on n2 is told to stop", func() bool {
			tasks := w.tasks("app")
			isStopped := slices.ContainsFunc(tasks, func(t *api.Task) bool { return t.NodeID == "n2" && t.DesiredState != swarm.TaskStateRunning })
			isReplaced := slices.ContainsFunc(tasks, func(t *api.Task) bool { return t.NodeID == "n1" && t.Status.State == swarm.TaskStateRunning })
			if isStopped && !isReplaced {
				w.t.Error("the task is stopped before its replacement runs")
			}
			return isStopped
		})
		w.runs("app", "n1")
	})
}

// TestTasksStartAgainWithoutLostFiles removes written files while their tasks run, as happens with the data directory.
func TestTasksStartAgainWithoutLostFiles(t *testing.T) {
	decisions := map[string]func(*world) error{
		"volume confirm":       func(w *world) error { return volumeapi.Confirm(w.ctx, w.Control, siteFiles) },
		"volume update --home": func(w *world) error { return w.setHome(siteFiles, "n1", true) },
	}
	for name, decide := range decisions {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				hasHadTasks := func(want int) {
					w.t.Helper()
					time.Sleep(time.Hour)
					for _, service := range []string{"before", "after"} {
						w.runs(service, "n1")
						if got := len(w.tasks(service)); got != want {
							w.t.Fatalf("service %s has had %d tasks, want %d", service, got, want)
						}
					}
				}
				w.deploy("before", "n1", mountsSite())
				w.writeSite("n1")
				w.awaitSiteHome("n1")
				w.deploy("after", "n1", mountsSite())
				w.editNode("n1", func(n *api.Node) { n.WrittenFiles = nil })
				w.removeByHand("n1", siteFiles)
				w.shows(siteFiles, api.VolumeStateMissing, "projects-volumes")
				hasHadTasks(1)

				w.must(decide(w))
				hasHadTasks(2)
				if v := w.volume(siteFiles); v.Lost != "" || !v.Identified {
					w.t.Errorf("the volume has not recovered: %+v", v)
				}
			})
		})
		t.Run(name+" before the leader notices the loss", func(t *testing.T) {
			simulate(t, 1, func(w *world) {
				w.deploy("app", "n1", mountsSite())
				w.writeSite("n1")
				w.awaitSiteHome("n1")
				w.editNode("n1", func(n *api.Node) { n.WrittenFiles = nil })
				w.removeByHand("n1", siteFiles)
				w.must(decide(w))
				w.awaitSiteHome("n1")
			})
		})
	}
}
