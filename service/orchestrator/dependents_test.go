package orchestrator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

var inShop = withLabel(api.StackLabel, "shop")

// shopDependencies has the chain front, worker, migrate, db. The service migrate never exists.
func shopDependencies(_ *store.View, stack string) map[string][]api.Dependency {
	if stack != "shop" {
		return nil
	}
	return map[string][]api.Dependency{"front": {{Service: "worker"}}, "worker": {{Service: "migrate"}}, "migrate": {{Service: "db"}}}
}

// expectEvents compares what happens within a time: "stop R" when a running task of revision R is told to stop, "exit R"
// when it has exited, and "run R" when a task begins to run.
func (w *world) expectEvents(within time.Duration, want string, cause func()) {
	w.t.Helper()
	var events []string
	last := map[string]string{}
	for _, t := range w.tasks(isRunning) {
		last[t.ID] = "run"
	}
	cause()
	const tick = 10 * time.Millisecond
	for range within / tick {
		w.wait(tick)
		var now []string
		for id, event := range last {
			if t, ok := w.store.View().Tasks.Get(id); ok && event == "stop" && api.Terminal(t.Status.State) {
				last[id] = "exit"
				now = append(now, "exit "+t.Revision)
			}
		}
		for _, t := range w.tasks(func(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning }) {
			event := "stop"
			if isRunning(t) {
				event = "run"
			}
			if last[t.ID] != event {
				last[t.ID] = event
				now = append(now, event+" "+t.Revision)
			}
		}
		slices.Sort(now)
		events = append(events, now...)
	}
	if got := strings.Join(events, ", "); got != want {
		w.t.Fatalf("events\n%s\nwant\n%s%s", got, want, w.dump())
	}
}

func (w *world) announce(name string, options ...option) (withdraw func()) {
	s, _ := w.store.View().Services.Get(name)
	next := s.Spec
	for _, o := range options {
		o(&next)
	}
	return w.leader.Load().AnnounceUpdate(name, &next)
}

func (w *world) setFateOf(image, fate string) {
	w.setFate(func(_ *api.Task, of string) string {
		if of == image {
			return fate
		}
		return ""
	})
}

func withShop(t *testing.T, f func(w *world), options ...option) {
	t.Helper()
	inApartWorld(t, 1, func(w *world) {
		w.putServices("db worker", "1", append(options, inShop)...)
		w.wait(time.Minute)
		f(w)
	})
}

// addNode adds the empty node n2.
func (w *world) addNode() {
	w.update(func(tx *store.Tx) error { return tx.Put(readyNode("n2")) })
}

func TestWaitPeriod(t *testing.T) {
	now := time.Now()
	drained := func(d *dependentTask) { d.node.Spec.Availability = swarm.NodeAvailabilityDrain }
	stopping := func(d *dependentTask) { d.DesiredState = swarm.TaskStateShutdown }
	const exitLimit = 80 * time.Second
	for name, test := range map[string]struct {
		edits []func(*dependentTask)
		want  time.Duration
	}{
		"keeps running": {},
		"told to stop":  {[]func(*dependentTask){stopping}, exitLimit},
		"removed":       {[]func(*dependentTask){func(d *dependentTask) { d.isRemoved = true }}, exitLimit},
		"announced":     {[]func(*dependentTask){func(d *dependentTask) { d.isAnnounced = true }}, exitLimit},
		"drained":       {[]func(*dependentTask){drained}, maxMoveWait},
		"rebalanced":    {[]func(*dependentTask){func(d *dependentTask) { d.Leave = true }}, 0},
		"rebooted":      {[]func(*dependentTask){func(d *dependentTask) { d.Leave, d.node.Rebooting = true, true }}, maxMoveWait},
		"exited":        {[]func(*dependentTask){stopping, func(d *dependentTask) { d.Status.State = swarm.TaskStateShutdown }}, 0},
		"only prepared": {[]func(*dependentTask){drained, func(d *dependentTask) { d.Status.State = swarm.TaskStateReady }}, 0},
		"one-off":       {[]func(*dependentTask){drained, func(d *dependentTask) { d.OneOff = &api.OneOff{} }}, 0},
		"may resume":    {[]func(*dependentTask){stopping, func(d *dependentTask) { d.Resumable = true }}, 0},
		"node is down":  {[]func(*dependentTask){stopping, func(d *dependentTask) { d.node.Status.State = swarm.NodeStateDown }}, 0},
		"no engine":     {[]func(*dependentTask){stopping, func(d *dependentTask) { d.node.NoEngine = true }}, 0},
		"node has left": {[]func(*dependentTask){stopping, func(d *dependentTask) { d.node = nil }}, 0},
	} {
		d := dependentTask{Task: &api.Task{DesiredState: swarm.TaskStateRunning}, node: readyNode("n1")}
		d.Status.State = swarm.TaskStateRunning
		for _, edit := range test.edits {
			edit(&d)
		}
		if _, got := d.waitPeriod(now); got != test.want {
			t.Errorf("%s: waits for %s, want %s", name, got, test.want)
		}
	}
}

func TestDrainStopsDependentsFirst(t *testing.T) {
	for name, options := range map[string][]option{"replicated": {inShop}, "global": {inShop, global}} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(w *world) {
				w.putServices("front", "1", options...)
				w.wait(time.Minute)
				w.expectEvents(10*time.Second, "stop front-1, exit front-1, stop worker-1, exit worker-1, stop db-1, exit db-1", func() {
					w.setAvailability(swarm.NodeAvailabilityDrain, "n1")
				})
				w.expectQuiet()
			}, options...)
		})
	}
}

func TestDrainKeepsDatabaseWhileWorkerMoves(t *testing.T) {
	for fate, want := range map[string]string{
		"":      "run worker-w, stop worker-w, exit worker-w, stop db-1, exit db-1",
		"never": "", // The replacement's pull hangs.
	} {
		inApartWorld(t, 1, func(w *world) {
			w.putHome("db", "n1", nil)
			w.putServices("db", "1", inShop, ownVolume)
			w.putServices("worker", "w", inShop)
			w.wait(time.Minute)
			w.addNode()
			w.setFateOf("w", fate)
			w.expectEvents(10*time.Second, want, func() { w.setAvailability(swarm.NodeAvailabilityDrain, "n1") })
			w.expectQuiet()
			w.wait(maxMoveWait)
			if places := w.tasks(isRunning); len(places) != 1 || places[0].ServiceID != "worker" {
				t.Fatalf("only the worker should run%s", w.dump())
			}
		})
	}
}

func TestAnnouncedDependentStopsFirst(t *testing.T) {
	withShop(t, func(w *world) {
		w.putServices("front", "1", inShop)
		w.wait(time.Minute)
		withdrawFront, withdrawWorker := w.announce("front"), w.announce("worker")
		w.expectEvents(time.Second, "", func() {})
		w.putServices("db", "2", inShop, withLabel("shoal.start-timeout", "1s"))
		w.expectEvents(starts, "stop front-1", func() {})
		w.expectTaskError("depends_on: waits until service front has stopped")
		w.checkReasons()
		w.expectEvents(time.Minute, "stop front-1, exit front-1, stop worker-1, exit worker-1, stop db-1, exit db-1, run db-2", func() {})
		w.expectEvents(time.Minute, "run worker-2", func() { w.putServices("worker", "2", inShop) })
		w.expectEvents(time.Minute, "run front-2", func() { w.putServices("front", "2", inShop) })
		w.expectEvents(time.Minute, "", func() {
			withdrawFront()
			withdrawWorker()
		})
		w.expectQuiet()
	})
}

func TestDependentThatWasStoppedEarlyRunsAgain(t *testing.T) {
	failsToPrepare := func(action string) func(*world, func()) {
		return func(w *world, _ func()) {
			w.setFateOf("2", "reject")
			w.putServices("worker", "2", inShop, updating(swarm.UpdateConfig{FailureAction: action}))
		}
	}
	for name, end := range map[string]func(w *world, withdraw func()){
		"the deployment ends": func(_ *world, withdraw func()) { withdraw() },
		"the leader changes": func(w *world, _ func()) {
			w.depose()
			w.lead()
		},
		"the update is paused":      failsToPrepare(swarm.UpdateFailureActionPause),
		"the update is rolled back": failsToPrepare(swarm.UpdateFailureActionRollback),
		"the update finds no node": func(w *world, withdraw func()) {
			w.putServices("worker", "2", inShop, func(s *swarm.ServiceSpec) {
				s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 40}}
			})
			w.wait(time.Second)
			withdraw()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(w *world) {
				withdraw := w.announce("worker")
				w.expectEvents(time.Minute, "stop worker-1, exit worker-1, stop db-1, exit db-1, run db-2", func() { w.putServices("db", "2", inShop) })
				w.expectEvents(time.Minute, "run worker-1", func() { end(w, withdraw) })
			})
		})
	}
}

func TestEarlyStopCausesNoOutage(t *testing.T) {
	startsFirst := updating(swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst})
	const onlyDatabase = "stop db-1, exit db-1, run db-2"
	for name, test := range map[string]struct {
		db, worker []option
		fate, want string
	}{
		"the worker starts first":     {worker: []option{startsFirst}, want: onlyDatabase},
		"the worker has two replicas": {worker: []option{replicas(2)}, want: onlyDatabase},
		"the database has no image":   {fate: "reject"},
		"the database starts first":   {db: []option{startsFirst}, want: "run db-2, stop db-1, exit db-1"},
		"the database rolls":          {db: []option{replicas(2)}, want: onlyDatabase + ", " + onlyDatabase},
	} {
		t.Run(name, func(t *testing.T) {
			inApartWorld(t, 1, func(w *world) {
				w.putServices("db", "1", append(test.db, inShop)...)
				w.putServices("worker", "1", append(test.worker, inShop)...)
				w.wait(time.Minute)
				w.setFateOf("2", test.fate)
				defer w.announce("worker")()
				w.expectEvents(time.Minute, test.want, func() { w.putServices("db", "2", append(test.db, inShop)...) })
			})
		})
	}
}

func TestUpdateKnowsHowTheTaskRanBeforeItsEarlyStop(t *testing.T) {
	compose := withLabel(api.ComposeLabel, "true")
	withShop(t, func(w *world) {
		defer w.announce("worker")()
		w.putServices("db", "2", inShop, compose)
		w.wait(time.Minute)
		w.expectPlaces("db-2@n1")
		w.putServices("worker", "2", inShop, compose)
		w.wait(time.Second)
		if s, _ := w.store.View().Services.Get("worker"); s.Rollout().OldTasks == nil || s.Rollout().OldTasks.Startup != starts {
			t.Fatalf("the update has found %+v", s.Rollout().OldTasks)
		}
	}, compose)
}
