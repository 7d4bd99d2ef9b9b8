package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

func onHostPort(s *swarm.ServiceSpec) {
	s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080, PublishMode: "host"}}}
}

func reservingGPU(s *swarm.ServiceSpec) {
	gpu := swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: "gpu", Value: 1}}
	s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{GenericResources: []swarm.GenericResource{gpu}}}
}

// runningIDs returns the IDs of the tasks whose actual and desired states are both running.
func (w *world) runningIDs() string {
	var ids []string
	for _, t := range w.tasks(isRunning) {
		ids = append(ids, t.ID)
	}
	return strings.Join(ids, " ")
}

func (w *world) setFate(fate func(*api.Task, string) string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fate = fate
}

// TestFailedPreparationStopsNothing runs an update whose new tasks are rejected or never become ready,
// followed by a valid update. The failed update must not stop any old task. The test covers every update
// order and every failure action.
func TestFailedPreparationStopsNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates 160 updates")
	}
	kinds := map[string]struct {
		replicas uint64
		options  []option
		alone    bool // If set, two tasks of the same slot must never run at the same time.
	}{
		"replicated":   {replicas: 2},
		"global":       {replicas: 2, options: []option{global}},
		"global port":  {replicas: 2, options: []option{global, onHostPort}, alone: true},
		"host port":    {replicas: 2, options: []option{onHostPort}, alone: true},
		"one per node": {replicas: 2, options: []option{atMostPerNode(1)}, alone: true},
		"memory":       {replicas: 2, options: []option{reserving(1<<29 + 1)}, alone: true},
		"gpu":          {replicas: 2, options: []option{reservingGPU}, alone: true},
		"volume":       {replicas: 1, options: []option{writes("data", nil)}, alone: true},
		"full home":    {replicas: 1, options: []option{writes("data", nil), onHostPort}, alone: true},
		"exclusive":    {replicas: 1, options: []option{leaseOf("1h")}, alone: true},
	}
	actions := map[string]swarm.UpdateConfig{
		"pause":    {Parallelism: 1},
		"rollback": {FailureAction: swarm.UpdateFailureActionRollback},
		"continue": {FailureAction: swarm.UpdateFailureActionContinue, Parallelism: 1},
		"ratio":    {FailureAction: swarm.UpdateFailureActionRollback, MaxFailureRatio: 1},
	}
	withTimeout := func(s *swarm.ServiceSpec) {
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		s.Labels["shoal.start-timeout"] = "10s"
	}
	for kind, k := range kinds {
		for action, c := range actions {
			for _, c.Order = range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
				for fate, why := range map[string]string{"reject": "No such image", "never": "shoal.start-timeout"} {
					t.Run(strings.Join([]string{kind, action, c.Order, fate}, " "), func(t *testing.T) {
						inWorld(t, 2, func(w *world) {
							for _, id := range []string{"n1", "n2"} {
								w.setNode(id, func(n *api.Node) {
									n.Features = api.Features()
									n.Description.Resources.GenericResources = []swarm.GenericResource{
										{NamedResourceSpec: &swarm.NamedGenericResource{Kind: "gpu", Value: id}},
									}
								})
							}
							w.homeOnN1("data", nil)
							w.fate = badV2(fate)
							options := append([]option{updating(c)}, append(k.options, withTimeout)...)
							w.create(k.replicas, "v1", options...)
							w.wait(time.Minute)
							before := w.runningIDs()
							if n := len(w.tasks(isRunning)); n != int(k.replicas) {
								t.Fatalf("%d tasks run%s", n, w.dump())
							}

							w.change("v2", options...)
							w.wait(5 * time.Minute)
							if action == "rollback" {
								w.expectUpdate(swarm.UpdateStateRollbackCompleted, why)
							} else {
								w.expectUpdate(swarm.UpdateStatePaused, why)
								w.expectUpdate(swarm.UpdateStatePaused, oldTaskKept)
							}
							wanted := w.tasks(func(t *api.Task) bool { return t.Expected() })
							if w.runningIDs() != before || len(wanted) != int(k.replicas) {
								t.Fatalf("the failed update has changed the tasks%s", w.dump())
							}
							w.expectQuiet()

							w.change("v3", options...)
							for range 300 {
								w.wait(100 * time.Millisecond)
								if k.alone || c.Order == swarm.UpdateOrderStopFirst {
									w.expectOneStartedPerSlot()
								}
							}
							w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
							w.expectServing(int(k.replicas), "web-3")
						})
					})
				}
			}
		}
	}
}

// expectOneStartedPerSlot checks that no task was told to run while another task of the same slot is running.
func (w *world) expectOneStartedPerSlot() {
	w.t.Helper()
	started := map[slotKey]bool{}
	for _, t := range w.tasks(nil) {
		told := t.NodeID != "" && t.DesiredState == swarm.TaskStateRunning
		if api.Terminal(t.Status.State) || !told && t.Status.State != swarm.TaskStateRunning {
			continue
		}
		if started[keyOf(t)] {
			w.t.Fatalf("two tasks of a slot may run%s", w.dump())
		}
		started[keyOf(t)] = true
	}
}

// TestOldTaskRestartsAsWhatItWas checks that an old task which crashes during an update restarts with its old
// revision. The task crashes both while its replacement is being prepared and after the replacement has
// failed.
func TestOldTaskRestartsAsWhatItWas(t *testing.T) {
	for _, fate := range []string{"never", "reject"} {
		for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
			t.Run(fate+" "+order, func(t *testing.T) {
				inWorld(t, 1, func(w *world) {
					w.fate = badV2(fate)
					w.create(1, "v1", updating(swarm.UpdateConfig{Order: order}))
					w.wait(2 * time.Minute)
					w.change("v2")
					for range 2 {
						w.wait(10 * time.Second)
						w.report(w.runningIDs(), swarm.TaskStateFailed, "killed")
						w.wait(10 * time.Second)
						w.expectRunning("1:1")
					}
					w.expectQuiet()
				})
			})
		}
	}
}

// TestNodeLeavesDuringPreparation checks that a slot returns to its old revision if the old task had to leave its
// node, and the replacement is then rejected.
func TestNodeLeavesDuringPreparation(t *testing.T) {
	for name, leave := range map[string]func(*api.Node){
		"drained": func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain },
		"down":    func(n *api.Node) { n.Status.State, n.DownSince = swarm.NodeStateDown, time.Now() },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = badV2("never")
				w.create(1, "v1")
				w.wait(time.Minute)
				w.change("v2")
				w.wait(time.Second)
				w.setNode(w.tasks(isRunning)[0].NodeID, leave)
				w.wait(time.Second)
				next := w.tasks(func(t *api.Task) bool { return t.Revision == "web-2" })[0]
				w.report(next.ID, swarm.TaskStateRejected, "No such image")
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStatePaused, "No such image")
				w.expectRunning("1:1")
				w.expectQuiet()
			})
		})
	}
}

// TestPausedPreparationIsTriedAgain covers an update that paused because its new task was rejected. Only
// another update by a user retries the task, and that retry starts immediately.
func TestPausedPreparationIsTriedAgain(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = badV2("reject")
		w.create(1, "v1")
		w.wait(time.Minute)
		w.change("v2")
		w.wait(time.Minute)
		w.setFate(badV2(""))
		w.wait(time.Hour)
		w.expectRunning("1:1")
		w.update(func(tx *store.Tx) error {
			s := api.Clone(w.service())
			rollouttest.SetStatus(s, nil, nil)
			return tx.Put(s)
		})
		w.wait(2 * time.Second)
		w.expectRunning("1:2")
	})
}

// TestRejectedWithMoreReplicas checks that the update's status message says what happened to the old task,
// even if the task of a newly added replica also fails.
func TestRejectedWithMoreReplicas(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = badV2("reject")
		w.create(1, "v1")
		w.wait(time.Minute)
		w.change("v2", replicas(2))
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, "No such image"+oldTaskKept)
		w.expectRunning("1:1")
	})
}

// TestToleratedRejectionUpdatesOtherSlots checks that with the failure action "continue", an update proceeds
// with the slots whose new tasks can be prepared.
func TestToleratedRejectionUpdatesOtherSlots(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = func(task *api.Task, image string) string {
			if image == "v2" && task.Slot == 2 {
				return "reject"
			}
			return ""
		}
		w.create(3, "v1", updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionContinue}))
		w.wait(time.Minute)
		w.change("v2")
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStatePaused, "No such image"+oldTaskKept)
		w.expectRunning("1:2 2:1 3:2")
		w.expectQuiet()
	})
}

// TestToleratedRejectionIsTriedAgain checks that with the failure action "continue", an update retries a
// rejected task and recovers from a short failure, regardless of the monitor period.
func TestToleratedRejectionIsTriedAgain(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = badV2("reject")
		w.create(1, "v1", updating(swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionContinue, Monitor: time.Millisecond}))
		w.wait(time.Minute)
		w.change("v2")
		w.wait(5 * time.Second)
		w.setFate(badV2(""))
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
		w.expectRunning("1:2")
	})
}
