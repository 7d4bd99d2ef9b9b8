package orchestrator

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// commandFate returns a function that decides the simulated outcome of one-off tasks by their image.
func commandFate(fates map[string]string) func(*api.Task, string) string {
	return func(t *api.Task, image string) string {
		if t.OneOff == nil {
			return fates["tasks of "+image]
		}
		return fates[image]
	}
}

func commandTimeout(timeout string) option {
	return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.BeforeTimeoutLabel: timeout} }
}

// held applies a change in the way serviceapi does for a service that runs a pre-update command, and returns
// the ID of the command's task. The leader is stopped and restarted around the change, so that no leader sees
// the change before the update is put on hold.
func (w *world) held(change func()) (id string) {
	w.t.Helper()
	w.depose()
	defer w.lead()
	old, _ := w.store.View().Services.Get("web")
	change()
	w.update(func(tx *store.Tx) error {
		s := api.Clone(w.service())
		r, _ := tx.Revisions.Get(s.Revision)
		own, t := NewOneOff(s.ID, s.Spec, r.Images, api.OneOff{Kind: api.OneOffBefore}, time.Now())
		s.Hold, id = &api.Hold{Task: t.ID, Since: r.Number}, t.ID
		switch {
		case old == nil:
		case old.Hold != nil:
			s.Previous, s.PreviousRevision, s.Hold.Since = old.Previous, old.PreviousRevision, old.Hold.Since
		case old.UpdateStatus != nil:
			s.Hold.Interrupted = old.UpdateStatus.State
		}
		return errors.Join(tx.Put(own), tx.Put(t), tx.Put(s))
	})
	return id
}

func (w *world) task(id string) *api.Task {
	w.t.Helper()
	t, ok := w.store.View().Tasks.Get(id)
	if !ok {
		w.t.Fatalf("no task %s%s", id, w.dump())
	}
	return t
}

// expectServing checks that exactly n of the service's regular tasks are running, and that all have the given
// revision.
func (w *world) expectServing(n int, revision string) {
	w.t.Helper()
	up := w.tasks(func(t *api.Task) bool { return t.OneOff == nil && isRunning(t) })
	if len(up) != n || slices.ContainsFunc(up, func(t *api.Task) bool { return t.Revision != revision }) {
		w.t.Fatalf("want %d tasks of %s%s", n, revision, w.dump())
	}
}

func (w *world) expectFailure(state swarm.UpdateState, id, text string) {
	w.t.Helper()
	w.checkReasons()
	u := health.StoredUpdate(w.service())
	if !u.BeforeFailed() || u.Reason.Task != id || !strings.Contains(u.Reason.Cause, text) || u.State != state {
		w.t.Fatalf("status %+v, want %s for %q%s", u, state, text, w.dump())
	}
}

func isOneOff(t *api.Task) bool { return t.OneOff != nil }

func TestBeforeHoldsTheUpdate(t *testing.T) {
	global := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }
	onePerNode := func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} }
	for name, mode := range map[string]option{"replicated": onePerNode, "global": global} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = commandFate(map[string]string{"v2": "complete 1m"})
				w.create(2, "v1", published, mode)
				w.wait(time.Second)
				id := w.held(func() { w.change("v2") })
				w.wait(time.Second)
				if command := w.task(id); !isRunning(command) || len(command.Networks) > 0 {
					t.Fatalf("the command: %+v", command)
				}
				w.expectUpdate(swarm.UpdateStateUpdating, api.BeforeWaits)
				for _, old := range w.tasks(func(t *api.Task) bool { return !isOneOff(t) }) {
					w.report(old.ID, swarm.TaskStateFailed, "killed")
				}
				w.wait(5 * time.Second)
				w.expectServing(2, "web-1")
				w.expectQuiet()

				w.wait(2 * time.Minute)
				w.expectServing(2, "web-2")
				w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
				if s := w.service(); len(w.tasks(isOneOff)) != 1 || s.Hold != nil || len(s.Unprepared) > 0 {
					t.Errorf("afterwards: %+v%s", s, w.dump())
				}
				w.expectQuiet()

				w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
				w.wait(stops + time.Second)
				if v := w.store.View(); v.Tasks.Len() != 0 || v.Revisions.Len() != 0 {
					t.Errorf("left over: %d tasks, %d revisions", v.Tasks.Len(), v.Revisions.Len())
				}
			})
		})
	}
}

func TestBeforeFails(t *testing.T) {
	down := func(w *world, id string) {
		w.setNode(w.task(id).NodeID, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now()) })
	}
	nowhere := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==none"}}
	}
	for _, tt := range []struct {
		name, fate, want string
		spec             option
		fault            func(w *world, id string)
	}{
		{name: "exit", fate: "crash 2s", want: "non-zero exit (1)"},
		{name: "image", fate: "reject", want: "No such image"},
		{name: "timeout", want: "did not finish within 2m0s"},
		{name: "no node", spec: nowhere, want: "did not start within 2m0s (shoal.before.timeout): " + scheduler.NoSuitableNode},
		{name: "node lost", fault: down, want: "is down, so the command's result is unknown"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, 3, func(w *world) {
				w.fate = commandFate(map[string]string{"v2": tt.fate})
				w.create(2, "v1")
				w.wait(time.Second)
				id := w.held(func() {
					w.change("v2", commandTimeout("2m"), func(s *swarm.ServiceSpec) {
						s.Mode.Replicated = (&swarm.ReplicatedService{Replicas: new(uint64(1))})
						if tt.spec != nil {
							tt.spec(s)
						}
					})
				})
				w.wait(time.Second)
				if tt.fault != nil {
					tt.fault(w, id)
				}
				w.wait(3 * time.Minute)
				w.expectFailure(swarm.UpdateStateRollbackCompleted, id, tt.want)
				w.expectServing(2, "web-1")
				s := w.service()
				if len(w.tasks(nil)) != 3 || scheduler.Wanted(w.task(id)) || s.Revision != "web-1" || s.Hold != nil || !slices.Equal(s.Unprepared, []string{"web-2"}) {
					t.Errorf("afterwards: %+v%s", s, w.dump())
				}
				w.expectQuiet()
			})
		})
	}
}

func TestBeforeOfNewService(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = commandFate(map[string]string{"v1": "crash 1s", "v2": "complete 1s"})
		id := w.held(func() { w.create(2, "v1") })
		w.wait(time.Hour)
		w.expectFailure(swarm.UpdateStatePaused, id, "non-zero exit")
		if len(w.tasks(nil)) != 1 {
			t.Fatalf("tasks beside the command%s", w.dump())
		}
		w.expectQuiet()
		w.held(func() { w.change("v2") })
		w.wait(5 * time.Second)
		w.expectServing(2, "web-2")
	})
}

// TestBeforeOneAtATime requests two more updates while a pre-update command is running. The running command
// must finish first, and only the last update may follow.
func TestBeforeOneAtATime(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = commandFate(map[string]string{"v2": "complete 30s", "v4": "complete 30s"})
		w.create(1, "v1")
		w.wait(time.Second)
		var ids []string
		for _, image := range []string{"v2", "v3", "v4"} {
			ids = append(ids, w.held(func() { w.change(image) }))
			w.wait(5 * time.Second)
		}
		if up := w.tasks(func(t *api.Task) bool { return isOneOff(t) && isRunning(t) }); len(up) != 1 || up[0].ID != ids[0] {
			t.Fatalf("commands that run%s", w.dump())
		}
		w.expectUpdate(swarm.UpdateStateUpdating, api.BeforeWaits+", which starts when")
		w.wait(30 * time.Second)
		w.expectServing(1, "web-1")
		if _, kept := w.store.View().Tasks.Get(ids[1]); kept || w.task(ids[0]).Status.State != swarm.TaskStateComplete || !isRunning(w.task(ids[2])) {
			t.Fatalf("after the first%s", w.dump())
		}
		w.wait(time.Minute)
		w.expectServing(1, "web-4")
		if got := w.service().Unprepared; !slices.Equal(got, []string{"web-2", "web-3"}) {
			t.Errorf("unprepared: %v", got)
		}
	})
}

// TestBeforeAfterPausedUpdate checks that when a failed pre-update command reverts a service to a spec whose
// own update had failed, that spec is not rolled out to more tasks.
func TestBeforeAfterPausedUpdate(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = commandFate(map[string]string{"tasks of v2": "reject", "v3": "crash 1s"})
		w.create(3, "v1")
		w.wait(time.Second)
		w.change("v2")
		w.wait(time.Minute)
		id := w.held(func() { w.change("v3") })
		w.wait(time.Minute)
		w.expectFailure(swarm.UpdateStateRollbackPaused, id, "non-zero exit")
		w.expectServing(3, "web-1")
	})
}

func TestBeforeWaitsForStart(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(1, "v1")
		w.wait(time.Second)
		id := w.held(func() {
			w.change("v2", func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(nil, true) })
		})
		w.wait(48 * time.Hour)
		w.expectUpdate(swarm.UpdateStateCompleted, stoppedMessage)
		if w.task(id).DesiredState != swarm.TaskStateReady {
			t.Fatalf("the command of a stopped service%s", w.dump())
		}
		w.update(func(tx *store.Tx) error {
			s := api.Clone(w.service())
			s.Spec.Labels = nil
			return tx.Put(s)
		})
		w.wait(time.Second)
		if w.expectServing(1, "web-1"); !isRunning(w.task(id)) {
			t.Errorf("after the start%s", w.dump())
		}
	})
}

func TestClientRunEndsWithItsLease(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(2, "v1")
		w.wait(time.Second)
		r, task := NewOneOff("web", w.service().Spec, api.ImageSet{}, api.OneOff{Kind: api.OneOffRun, Until: time.Now().Add(time.Minute)}, time.Now())
		w.update(func(tx *store.Tx) error { return errors.Join(tx.Put(r), tx.Put(task)) })
		w.scale(3)
		w.wait(50 * time.Second)
		if w.expectServing(3, "web-1"); w.task(task.ID).Status.State != swarm.TaskStateReady {
			t.Fatalf("only its client starts it%s", w.dump())
		}
		w.expectQuiet()
		w.wait(time.Minute)
		if v := w.store.View(); v.Tasks.Len() != 3 || v.Revisions.Len() != 1 {
			t.Errorf("left over: %d revisions%s", v.Revisions.Len(), w.dump())
		}
	})
}

// TestBeforeOutlastsABrokenUpdate checks that an update to a nonexistent image does not interrupt a
// pre-update command that is already running.
func TestBeforeOutlastsABrokenUpdate(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = commandFate(map[string]string{"v2": "complete 30s", "v3": "reject"})
		w.create(1, "v1")
		w.wait(time.Second)
		first := w.held(func() { w.change("v2") })
		w.wait(5 * time.Second)
		second := w.held(func() { w.change("v3") })
		w.wait(time.Minute)
		if w.task(first).Status.State != swarm.TaskStateComplete {
			t.Errorf("the first command has not come to its end%s", w.dump())
		}
		w.expectFailure(swarm.UpdateStateRollbackCompleted, second, "No such image")
	})
}

// TestBeforeOfStoppedServiceNeedsNoNode checks that the pre-update command of a stopped service tolerates all
// nodes being down for a while, as happens during maintenance.
func TestBeforeOfStoppedServiceNeedsNoNode(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(1, "v1")
		w.wait(time.Second)
		node := w.tasks(nil)[0].NodeID
		w.held(func() { w.change("v2", func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(nil, true) }) })
		w.wait(time.Minute)
		w.setNode(node, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now()) })
		w.wait(time.Hour)
		if s := w.service(); s.Hold == nil || s.Hold.Failed != "" || s.Revision != "web-2" {
			t.Errorf("the update is lost: %+v%s", s, w.dump())
		}
		w.expectQuiet()
	})
}
