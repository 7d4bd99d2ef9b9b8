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
)

// inGroup runs a test in a cluster of two nodes, in which the image "bad" cannot be pulled.
func inGroup(t *testing.T, f func(w *world)) {
	t.Helper()
	inWorld(t, 2, func(w *world) {
		for _, id := range []string{"n1", "n2"} {
			w.setNode(id, func(n *api.Node) { n.Features = api.Features() })
		}
		w.imageDoes("bad", "reject")
		f(w)
	})
}

func (w *world) imageDoes(image, fate string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fate = func(_ *api.Task, of string) string { return map[string]string{image: fate}[of] }
}

// putSidecar creates or updates a sidecar of the service "web".
func (w *world) putSidecar(name, shares, image string, options ...option) {
	w.update(func(tx *store.Tx) error {
		s := &api.Service{Meta: api.Meta{ID: name}}
		if old, ok := tx.Services.Get(name); ok {
			s.Meta, s.Previous, s.PreviousRevision = old.Meta, &old.Spec, old.Revision
			s.Endpoint.VirtualIPs = old.Endpoint.VirtualIPs
		}
		s.Spec.Name, s.Spec.Mode = name, w.service().Spec.Mode
		s.Spec.Labels = map[string]string{api.SidecarOfLabel: "web"}
		if shares != "" {
			s.Spec.Labels[api.SidecarSharesLabel] = shares
		}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
		for _, o := range options {
			o(&s.Spec)
		}
		number := uint64(len(slices.Collect(tx.Revisions.By(store.ByService, name))) + 1)
		s.Revision = fmt.Sprint(name, "-", number)
		if err := tx.Put(&api.Revision{Meta: api.Meta{ID: s.Revision}, ServiceID: name, Number: number, Spec: s.Spec}); err != nil {
			return err
		}
		return tx.Put(s)
	})
}

// startGroup starts the service "web" with the sidecars "app", which shares its network, and "logs".
func (w *world) startGroup(replicas uint64, options ...option) {
	announce := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.SidecarsLabel: "app,logs"} }
	w.create(replicas, "vpn", append(options, published, announce)...)
	w.putSidecar("app", "network", "app")
	w.putSidecar("logs", "", "logs")
	w.wait(time.Minute)
}

// expectGroup waits, and checks the revisions and nodes of the running tasks, and that they get traffic.
func (w *world) expectGroup(want string) {
	w.t.Helper()
	w.wait(time.Minute)
	var got []string
	for _, t := range w.tasks(isRunning) {
		if !t.WaitsForSidecar() {
			got = append(got, t.Revision+"@"+t.NodeID)
		}
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		w.t.Fatalf("running %v, want %s%s", got, want, w.dump())
	}
	w.expectQuiet()
}

func (w *world) runningOf(service string) *api.Task {
	w.t.Helper()
	tasks := w.tasks(func(t *api.Task) bool { return t.ServiceID == service && isRunning(t) })
	if len(tasks) == 0 {
		w.t.Fatalf("%s does not run%s", service, w.dump())
	}
	return tasks[0]
}

// expectGroupServes checks for a minute that at least one replica of "web" gets traffic.
func (w *world) expectGroupServes() {
	w.t.Helper()
	for range 1200 {
		w.wait(50 * time.Millisecond)
		if len(w.tasks(func(t *api.Task) bool { return t.ServiceID == "web" && isRunning(t) && !t.WaitsForSidecar() })) == 0 {
			w.t.Fatalf("no replica serves%s", w.dump())
		}
	}
}

func reservingMiB(n int64) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: n << 20}}
	}
}

func onHostname(name string) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + name}}
	}
}

const groupOnN1 = "app-1@n1 logs-1@n1 web-1@n1"

func TestGroupReplacesOnlyWhatItMust(t *testing.T) {
	crash := func(name string) func(*world) {
		return func(w *world) { w.report(w.runningOf(name).ID, swarm.TaskStateFailed, "task: non-zero exit (1)") }
	}
	for name, c := range map[string]struct {
		do             func(*world)
		want, replaced string
	}{
		"sidecar crashes":    {crash("app"), groupOnN1, "app"},
		"owner crashes":      {crash("web"), groupOnN1, "app web"},
		"sidecar is updated": {func(w *world) { w.putSidecar("app", "network", "v2") }, "app-2@n1 logs-1@n1 web-1@n1", "app"},
		"owner is updated":   {func(w *world) { w.change("v2") }, "app-1@n1 logs-1@n1 web-2@n1", "app web"},
		"bad sidecar image":  {func(w *world) { w.putSidecar("app", "network", "bad") }, groupOnN1, ""},
		"bad owner image":    {func(w *world) { w.change("bad") }, groupOnN1, ""},
		"bad new sidecar":    {func(w *world) { w.putSidecar("new", "pid", "bad") }, groupOnN1, ""},
		"bad constraint":     {func(w *world) { w.putSidecar("app", "network", "v2", onHostname("n9")) }, groupOnN1, ""},
		"bad reservation":    {func(w *world) { w.putSidecar("app", "network", "v2", reservingMiB(2000)) }, groupOnN1, ""},
		"bad image and move": {func(w *world) { w.putSidecar("app", "network", "bad", onHostname("n2")) }, groupOnN1, ""},
		"sidecar cannot be prepared": {func(w *world) {
			w.imageDoes("app", "reject")
			w.change("v2")
		}, groupOnN1, ""},
		"node returns": {func(w *world) {
			w.imageDoes("app", "never")
			w.setNode("n1", func(n *api.Node) { n.Status.State = swarm.NodeStateDown })
			w.wait(5 * time.Second)
			w.setNode("n1", func(n *api.Node) { n.Status.State = swarm.NodeStateReady })
		}, groupOnN1, ""},
		"node is lost": {func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Status.State = swarm.NodeStateDown })
		}, "app-1@n2 logs-1@n2 web-1@n2", "app logs web"},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, func(w *world) {
				w.startGroup(1)
				before := []*api.Task{w.runningOf("app"), w.runningOf("logs"), w.runningOf("web")}
				c.do(w)
				w.expectGroup(c.want)
				var replaced []string
				for _, old := range before {
					if w.runningOf(old.ServiceID).ID != old.ID {
						replaced = append(replaced, old.ServiceID)
					}
				}
				if strings.Join(replaced, " ") != c.replaced {
					t.Errorf("replaced %v, want %q%s", replaced, c.replaced, w.dump())
				}
			})
		})
	}
}

func TestGroupKeepsServing(t *testing.T) {
	for name, c := range map[string]struct {
		replicas uint64
		do       func(*world)
		want     string
	}{
		"drain": {1, func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		}, "app-1@n2 logs-1@n2 web-1@n2"},
		"start-first": {1, func(w *world) { w.change("v2", startsFirst("pause")) }, "app-1@n1 logs-1@n1 web-2@n1"},
		"constraint":  {1, func(w *world) { w.putSidecar("app", "network", "v2", onHostname("n2")) }, "app-2@n2 logs-1@n2 web-1@n2"},
		"new sidecar": {1, func(w *world) { w.putSidecar("new", "pid", "v1", reservingMiB(100)) }, "app-1@n1 logs-1@n1 new-1@n1 web-1@n1"},
		"scale down":  {2, func(w *world) { w.scale(1) }, groupOnN1},
		"both updated": {2, func(w *world) {
			w.change("v2")
			w.putSidecar("app", "network", "v2")
		}, "app-2@n1 app-2@n2 logs-1@n1 logs-1@n2 web-2@n1 web-2@n2"},
		"new owner breaks its sidecar": {1, func(w *world) {
			w.imageDoes("app", "reject")
			w.change("v2", startsFirst("rollback"))
		}, groupOnN1},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, func(w *world) {
				w.startGroup(c.replicas)
				c.do(w)
				w.expectGroupServes()
				w.expectGroup(c.want)
			})
		})
	}
}

// TestOwnerServesWithoutSidecar checks that an owner that gets traffic while its sidecar is down is not stopped before its
// replacement runs.
func TestOwnerServesWithoutSidecar(t *testing.T) {
	for name, replace := range map[string]func(*world){
		"drain": func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		},
		"start-first": func(w *world) { w.change("v2", startsFirst("pause")) },
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, func(w *world) {
				w.create(1, "db")
				w.putSidecar("backup", "pid", "backup", func(s *swarm.ServiceSpec) {
					s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
				})
				w.wait(time.Minute)
				w.report(w.runningOf("backup").ID, swarm.TaskStateFailed, "task: non-zero exit (1)")
				w.wait(time.Minute)
				old := w.runningOf("web")
				if !old.WaitsForSidecar() || old.Group.NoTraffic {
					t.Fatalf("the owner should get traffic without its sidecar%s", w.dump())
				}
				replace(w)
				for range 1200 {
					w.wait(50 * time.Millisecond)
					w.runningOf("web")
				}
				if w.runningOf("web").ID == old.ID {
					t.Errorf("the owner was not replaced%s", w.dump())
				}
			})
		})
	}
}

// TestPausedUpdateKeepsOwnerWhileSidecarRestarts updates a sidecar while the owner's failed revision is starting again.
func TestPausedUpdateKeepsOwnerWhileSidecarRestarts(t *testing.T) {
	t.Run("explicit order", func(t *testing.T) { restartSidecarInPausedUpdate(t, startsFirst("pause")) })
	t.Run("default order of Compose", func(t *testing.T) {
		restartSidecarInPausedUpdate(t, startsFirst("pause"), withLabel(api.DefaultOrderLabel, "true"))
	})
}

func restartSidecarInPausedUpdate(t *testing.T, update ...option) {
	inGroup(t, func(w *world) {
		w.startGroup(1)
		old := w.runningOf("web")
		w.imageDoes("crashes", "never") // The test reports the states of these tasks.
		w.change("crashes", update...)
		for _, state := range []swarm.TaskState{swarm.TaskStateFailed, swarm.TaskStateStarting} {
			w.wait(10 * time.Second)
			attempts := w.tasks(func(t *api.Task) bool { return t.Revision == "web-2" && t.DesiredState == swarm.TaskStateRunning })
			if len(attempts) != 1 {
				w.t.Fatalf("want one task of the new revision%s", w.dump())
			}
			w.report(attempts[0].ID, state, "")
		}
		w.expectUpdate(swarm.UpdateStatePaused, "")
		w.putSidecar("app", "network", "v2")
		w.wait(time.Minute)
		if got := w.task(old.ID); !isRunning(got) || got.WaitsForSidecar() {
			w.t.Fatalf("the old group does not serve%s", w.dump())
		}
	})
}

func TestGroupReservationsAddUp(t *testing.T) {
	inGroup(t, func(w *world) {
		w.create(0, "vpn", reservingMiB(100))
		w.putSidecar("app", "network", "app", reservingMiB(600))
		w.scale(3)
		w.expectGroup("app-1@n1 app-1@n2 web-1@n1 web-1@n2")
		waiting := w.tasks(func(t *api.Task) bool { return strings.Contains(t.Status.Err, "700MiB reserved") })
		if len(waiting) != 2 {
			t.Errorf("both tasks of the third replica should say what the group needs%s", w.dump())
		}
		// Neither update has room for a second group on a node.
		w.scale(2)
		w.putSidecar("app", "network", "v2", reservingMiB(700))
		w.expectGroup("app-2@n1 app-2@n2 web-1@n1 web-1@n2")
		w.change("v2", startsFirst("pause"))
		w.expectGroup("app-2@n1 app-2@n2 web-2@n1 web-2@n2")
	})
}

// TestGroupRestartsDuringStuckUpdate checks that a sidecar's update that no node accepts does not keep the group down.
func TestGroupRestartsDuringStuckUpdate(t *testing.T) {
	inGroup(t, func(w *world) {
		w.startGroup(1)
		w.putSidecar("app", "network", "v2", onHostname("n3"))
		w.wait(time.Minute)
		w.report(w.runningOf("web").ID, swarm.TaskStateFailed, "task: non-zero exit (1)")
		w.expectGroup(groupOnN1)
		n := readyNode("n3")
		n.Features = api.Features()
		w.update(func(tx *store.Tx) error { return tx.Put(n) })
		w.expectGroup("app-2@n3 logs-1@n3 web-1@n3")
	})
}

func TestSidecarsEndWithTheirOwner(t *testing.T) {
	inGroup(t, func(w *world) {
		w.startGroup(2)
		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		w.expectGroup("")
	})
}
