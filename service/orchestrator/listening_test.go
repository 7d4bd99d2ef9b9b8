package orchestrator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// These timeouts mirror the ones that a node uses; see package task/docker.
const (
	readyWithin  = 5 * time.Second
	listenWithin = 5 * time.Minute
)

// listen sends the status reports that a node would send for a task that starts accepting connections on its
// ports after the given delay.
func (w *world) listen(id string, after time.Duration, pause func(time.Duration) bool) (heard bool) {
	t, _ := w.store.View().Tasks.Get(id)
	r, _ := w.store.View().Revisions.Get(t.Revision)
	ports := api.ClientPorts(&r.Spec)
	report := func(state swarm.TaskState, l api.Listening, err string) {
		w.update(func(tx *store.Tx) error {
			t, ok := tx.Tasks.Get(id)
			if !ok || api.Terminal(t.Status.State) {
				return nil
			}
			t = api.Clone(t)
			t.SetStatus(swarm.TaskStatus{Timestamp: time.Now(), State: state, Err: err}, nil)
			t.Listening = &l
			return tx.Put(t)
		})
	}
	closed := api.Listening{Closed: ports}
	if after > readyWithin {
		if !pause(readyWithin) {
			return false
		}
		if len(t.MustListen) == 0 {
			report(swarm.TaskStateRunning, closed, "")
		} else {
			report(swarm.TaskStateStarting, closed, "no connection accepted yet")
			if after > listenWithin {
				if !pause(listenWithin - readyWithin) {
					return false
				}
				report(swarm.TaskStateRunning, closed, fmt.Sprintf("no connection accepted on port %d", t.MustListen[0]))
				after -= listenWithin - readyWithin
			}
		}
		after -= readyWithin
	}
	if !pause(after) {
		return false
	}
	report(swarm.TaskStateRunning, api.Listening{Open: ports}, "")
	return true
}

// slowly makes simulated tasks start listening after a delay. The task's image name specifies the delay.
func slowly(w *world) {
	w.fate = func(_ *api.Task, image string) string { return "listens " + image }
}

// serving counts the tasks that accept connections.
func (w *world) serving() int {
	return len(w.tasks(func(t *api.Task) bool { return isRunning(t) && t.Listening != nil && len(t.Listening.Open) > 0 }))
}

func onPort(target uint32) option {
	return func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: target, PublishedPort: 8080}}}
	}
}

// TestSlowStart checks that a rolling update only replaces the next task after the previous new task accepts
// connections.
func TestSlowStart(t *testing.T) {
	for _, c := range []struct {
		name string
		spec swarm.UpdateConfig
		port uint32 // port on which the updated tasks listen
		keep int    // minimum number of the four tasks that must be serving at any time
	}{
		{"stop first", swarm.UpdateConfig{Parallelism: 1}, 80, 3},
		{"start first", swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}, 80, 4},
		{"two at a time", swarm.UpdateConfig{Parallelism: 2}, 80, 2},
		{"on another port", swarm.UpdateConfig{Parallelism: 1}, 3000, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				slowly(w)
				w.create(4, "1s", onPort(80), updating(c.spec))
				w.wait(time.Minute)
				w.change("25s", onPort(c.port))
				for range 180 {
					w.wait(time.Second)
					if n := w.serving(); n < c.keep {
						t.Fatalf("%d tasks serve, want %d%s", n, c.keep, w.dump())
					}
					if w.service().UpdateStatus.State == swarm.UpdateStateCompleted {
						break
					}
				}
				w.expectUpdate(swarm.UpdateStateCompleted, "update completed")
				w.expectRunning("1:2 2:2 3:2 4:2")
				w.expectQuiet()
			})
		})
	}
}

// TestNeverListens checks that an update fails if the new tasks do not listen on the ports on which the old
// tasks listen, and that the tasks that are still serving keep running.
func TestNeverListens(t *testing.T) {
	for _, c := range []struct {
		name    string
		spec    swarm.UpdateConfig
		state   swarm.UpdateState
		running string
		serving int
	}{
		{"stop first", swarm.UpdateConfig{}, swarm.UpdateStatePaused, "1:2 2:1", 1},
		{"start first", swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}, swarm.UpdateStatePaused, "1:1 1:2 2:1", 2},
		{"rolled back", swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}, swarm.UpdateStateRollbackCompleted, "1:1 2:1", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				slowly(w)
				c.spec.Parallelism = 1
				w.create(2, "1s", onPort(80), updating(c.spec))
				w.wait(time.Minute)
				w.change("24h")
				w.wait(listenWithin - time.Second)
				w.expectUpdate(swarm.UpdateStateUpdating, "")
				w.depose()
				w.lead() // The new leader continues to wait for the new task to listen.
				w.wait(time.Minute)
				w.expectUpdate(c.state, "no connection accepted on port 80")
				w.expectRunning(c.running)
				if n := w.serving(); n != c.serving {
					t.Errorf("%d tasks serve, want %d%s", n, c.serving, w.dump())
				}
				w.expectQuiet()
				if c.state == swarm.UpdateStatePaused { // Resuming the paused update retries the failed task.
					w.update(func(tx *store.Tx) error {
						old, _ := tx.Services.Get("web")
						s := api.Clone(old)
						rollouttest.SetStatus(s, nil, nil)
						return tx.Put(s)
					})
					w.wait(listenWithin - time.Second)
					w.expectUpdate(swarm.UpdateStateUpdating, "")
					if n := w.serving(); n != c.serving {
						t.Errorf("after going on, %d tasks serve, want %d%s", n, c.serving, w.dump())
					}
					w.wait(time.Minute)
					w.expectUpdate(c.state, "no connection accepted on port 80")
					w.expectRunning(c.running)
					w.expectQuiet()
				}
				// The ports that the next update must listen on are not derived from the failed revision.
				if c.state == swarm.UpdateStatePaused {
					w.change("12s")
					w.wait(readyWithin + 2*time.Second)
					if w.serving() == 0 {
						t.Errorf("the next version took over too early%s", w.dump())
					}
					w.wait(time.Minute)
					w.expectUpdate(swarm.UpdateStateCompleted, "")
				}
			})
		})
	}
}

// TestNobodyListens checks that if not all of a service's current tasks listen on their ports, an update does
// not wait for the new tasks to listen. This matches Swarm's behavior.
func TestNobodyListens(t *testing.T) {
	for name, first := range map[string]string{"none": "24h", "one of three": "1s"} {
		inWorld(t, 2, func(w *world) {
			w.fate = func(task *api.Task, _ string) string {
				if task.Slot == 1 && task.Revision == "web-1" {
					return "listens " + first
				}
				return "listens 24h"
			}
			w.create(3, "v1", onPort(80), updating(swarm.UpdateConfig{Parallelism: 1}))
			w.wait(time.Minute)
			w.expectRunning("1:1 2:1 3:1")
			w.change("v2")
			w.wait(time.Minute)
			if st := w.service().UpdateStatus; st.State != swarm.UpdateStateCompleted {
				t.Errorf("%s listens: %+v%s", name, st, w.dump())
			}
		})
	}
}

// TestMustListen checks on which ports new tasks are required to listen.
func TestMustListen(t *testing.T) {
	must := func(w *world) string {
		var all []string
		for _, t := range w.tasks(func(t *api.Task) bool { return t.DesiredState == swarm.TaskStateRunning }) {
			all = append(all, fmt.Sprint(t.MustListen))
		}
		return strings.Join(slices.Compact(all), " ")
	}
	label := func(name, value string) option {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{name: value} }
	}
	inWorld(t, 2, func(w *world) {
		slowly(w)
		expect := func(what, want string) {
			t.Helper()
			if got := must(w); got != want {
				t.Errorf("%s: %s, want %s%s", what, got, want, w.dump())
			}
		}
		w.create(1, "1s", onPort(80))
		w.wait(time.Minute)
		expect("the first task", "[]")
		w.scale(2)
		w.wait(time.Minute)
		expect("another", "[] [80]")
		w.scale(0)
		w.wait(time.Minute)
		w.depose()
		w.lead()
		w.scale(1)
		w.wait(time.Minute)
		expect("after none was left", "[80]")
		w.change("1s", label("shoal.ready", "start"))
		w.wait(time.Minute)
		expect("if the service does not want it", "[]")
	})
	inWorld(t, 1, func(w *world) { // A node that runs an earlier release does not report listening ports.
		w.create(2, "v1", onPort(80))
		w.wait(time.Minute)
		w.change("v2")
		w.wait(time.Minute)
		w.expectUpdate(swarm.UpdateStateCompleted, "")
		if got := must(w); got != "[]" {
			t.Errorf("%s", got)
		}
	})
}
