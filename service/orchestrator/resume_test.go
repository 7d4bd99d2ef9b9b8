package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func onlyOnN1(s *swarm.ServiceSpec) {
	s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n1"}}
}

// withBlip runs one task on node n1 and then takes n1 down. From then on, new tasks take a minute to start
// serving requests.
func withBlip(t *testing.T, options []option, test func(w *world, original *api.Task)) {
	t.Helper()
	inWorld(t, 2, func(w *world) {
		w.homeOnN1("data", nil)
		w.fate = func(*api.Task, string) string { return "listens 1s" }
		w.create(1, "v1", append(options, published)...)
		w.wait(time.Minute)
		original := w.tasks(func(t *api.Task) bool { return t.NodeID == "n1" && isRunning(t) })[0]
		w.mu.Lock()
		w.fate = func(t *api.Task, _ string) string {
			if t.ID == original.ID {
				return ""
			}
			return "listens 1m"
		}
		w.mu.Unlock()
		w.nodeDown("n1", false)
		w.wait(time.Second)
		test(w, original)
	})
}

// confirm marks a task as confirmed, as the manager's session does when a reconnected node reports the task's
// status again.
func (w *world) confirm(id string) {
	w.update(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		t = api.Clone(t)
		t.Confirmed = true
		return tx.Put(t)
	})
}

func (w *world) expectMayResume(id string, want bool) {
	w.t.Helper()
	if got := w.task(id).MayResume(); got != want {
		w.t.Fatalf("the task may resume: %t, want %t%s", got, want, w.dump())
	}
}

func TestTaskResumesIfItsNodeReturnsFirst(t *testing.T) {
	withBlip(t, nil, func(w *world, original *api.Task) {
		if started := w.tasks(func(t *api.Task) bool { return t.NodeID == "n2" && t.DesiredState == swarm.TaskStateRunning }); len(started) != 1 {
			t.Fatalf("no replacement was started%s", w.dump())
		}
		w.expectQuiet()
		w.nodeBack("n1")
		w.confirm(original.ID)
		w.wait(0)
		w.expectStaying(original)
		w.wait(time.Hour)
		w.expectStaying(original)
		w.expectQuiet()
	})
}

func TestOldTaskMayResumeDuringTheMonitorPeriod(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = badV2("never")
		w.create(1, "v1")
		w.wait(time.Minute)
		original := w.tasks(isRunning)[0]
		w.change("v2", startsFirst("rollback"))
		w.wait(time.Second)
		w.nodeDown(original.NodeID, false)
		w.wait(2 * time.Second)
		next := w.tasks(func(t *api.Task) bool { return t.Revision == "web-2" && t.DesiredState == swarm.TaskStateRunning })[0]
		w.report(next.ID, swarm.TaskStateRunning, "")
		w.wait(time.Second)
		w.expectMayResume(original.ID, true)
		w.wait(2 * time.Minute)
		w.expectMayResume(original.ID, false)
	})
}

func TestTaskStopsWhenItsReplacementServes(t *testing.T) {
	withBlip(t, nil, func(w *world, original *api.Task) {
		w.wait(30 * time.Second)
		w.expectMayResume(original.ID, true)
		w.wait(time.Minute)
		w.expectMayResume(original.ID, false)
		w.nodeBack("n1")
		w.wait(time.Minute)
		w.expectReplaced(original)
		if state := w.task(original.ID).Status.State; state != swarm.TaskStateShutdown {
			t.Errorf("the original is %s", state)
		}
	})
}

// TestTaskWithoutAnotherNodeResumes checks that a task which cannot run on any other node resumes when its
// node comes back. This must hold however long the node was down, and even if the node does not report the
// task's status again.
func TestTaskWithoutAnotherNodeResumes(t *testing.T) {
	for name, o := range map[string]option{"global": everywhere, "constraint": onlyOnN1, "volume": writes("data", nil)} {
		t.Run(name, func(t *testing.T) {
			withBlip(t, []option{o}, func(w *world, original *api.Task) {
				w.wait(2 * orphanAfter)
				w.nodeBack("n1")
				w.wait(confirmTimeout)
				w.expectStaying(original)
				if there := w.tasks(func(t *api.Task) bool { return t.NodeID == "n1" }); len(there) != 1 {
					t.Errorf("n1 got another task%s", w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}

// TestRebootKeepsTheReplacement covers a rebooted node that becomes READY before it reports that the task's
// container has exited. The task must be replaced even if its restart policy is "none", because the task did
// not cause its own exit.
func TestRebootKeepsTheReplacement(t *testing.T) {
	never := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	}
	withBlip(t, []option{never}, func(w *world, original *api.Task) {
		w.nodeBack("n1")
		w.wait(time.Second)
		w.report(original.ID, swarm.TaskStateFailed, "the host has rebooted")
		w.wait(2 * time.Minute)
		w.expectReplaced(original)
		if all := w.tasks(nil); len(all) != 2 {
			t.Errorf("want the original and its first replacement%s", w.dump())
		}
	})
}

func TestTaskDoesNotResume(t *testing.T) {
	for name, change := range map[string]func(w *world){
		"scaled down": func(w *world) { w.scale(0) },
		"node left":   func(w *world) { w.setNode("n1", func(n *api.Node) { n.Status.Message = api.NodeLeft }) },
		"service stopped": func(w *world) {
			s := api.Clone(w.service())
			s.Spec.Labels = map[string]string{api.StoppedLabel: "true"}
			w.update(func(tx *store.Tx) error { return tx.Put(s) })
		},
		"volume failed over": func(w *world) {
			w.update(func(tx *store.Tx) error {
				vol, _ := tx.Volumes.Get("data")
				vol = api.Clone(vol)
				vol.Home, vol.State = "n2", api.VolumeReady
				return tx.Put(vol)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBlip(t, []option{writes("data", nil)}, func(w *world, original *api.Task) {
				w.expectMayResume(original.ID, true)
				change(w)
				w.wait(time.Second)
				w.expectMayResume(original.ID, false)
			})
		})
	}
}

// TestUpdateDuringBlip updates a service while its task's node is briefly down. The original task must
// resume, and then be replaced according to the update order.
func TestUpdateDuringBlip(t *testing.T) {
	withBlip(t, []option{onlyOnN1}, func(w *world, original *api.Task) {
		w.change("v2")
		w.wait(time.Second)
		w.nodeBack("n1")
		w.confirm(original.ID)
		for range 100 {
			w.wait(50 * time.Millisecond)
			started := w.tasks(func(t *api.Task) bool { return t.ID != original.ID && t.DesiredState == swarm.TaskStateRunning })
			if len(started) > 0 && !api.Terminal(w.task(original.ID).Status.State) {
				t.Fatalf("two tasks run in a stop-first update%s", w.dump())
			}
		}
		w.wait(5 * time.Minute)
		w.expectRunning("1:2")
		w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
	})
}

// TestDrainDuringBlip drains a node while it is briefly down. When the node is back, the original task must
// serve requests again until its replacement is ready, as on any drained node.
func TestDrainDuringBlip(t *testing.T) {
	withBlip(t, nil, func(w *world, original *api.Task) {
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		w.nodeBack("n1")
		w.confirm(original.ID)
		w.wait(time.Second)
		if !isRunning(w.task(original.ID)) {
			t.Fatalf("the original does not serve%s", w.dump())
		}
		w.wait(2 * time.Minute)
		w.expectReplaced(original)
		if all := w.tasks(nil); len(all) != 2 {
			t.Errorf("want the original and its first replacement%s", w.dump())
		}
	})
}

// TestReplacementLosesItsNodeToo covers the case where the nodes of both a task and its replacement go down
// and come back. The task that was already serving requests must be the task that resumes.
func TestReplacementLosesItsNodeToo(t *testing.T) {
	withBlip(t, nil, func(w *world, original *api.Task) {
		w.nodeDown("n2", false)
		w.wait(time.Second)
		w.nodeBack("n2")
		w.nodeBack("n1")
		w.wait(5 * time.Minute)
		w.expectStaying(original)
		w.expectQuiet()
	})
}

// TestResumableTaskKeepsItsPlace covers the time after a node comes back but before it reports its tasks. The
// replacement for another node's task must not take the place of the task that is about to resume on this
// node.
func TestResumableTaskKeepsItsPlace(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(2, "v1", func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} })
		w.wait(time.Minute)
		originals := w.tasks(isRunning)
		w.nodeDown("n1", false)
		w.nodeDown("n2", false)
		w.wait(time.Second)
		w.nodeBack("n1")
		w.wait(time.Minute)
		w.nodeBack("n2")
		w.wait(time.Minute)
		for _, original := range originals {
			if !isRunning(w.task(original.ID)) {
				t.Fatalf("the task on %s was stopped%s", original.NodeID, w.dump())
			}
		}
		w.expectQuiet()
	})
}
