package orchestrator

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// demand simulates the load on the service "web", as a number of CPU cores that its running tasks share evenly.
type demand struct {
	w *world

	mu    sync.Mutex
	cores float64 // a negative value means that no metrics are reported
	idle  time.Duration
}

func (d *demand) set(cores float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cores = cores
}

func (d *demand) usage(taskID string) (api.TaskUsage, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := len(d.w.tasks(isRunning))
	return api.TaskUsage{TaskID: taskID, At: time.Now(), CPU: d.cores / float64(n), Idle: d.idle}, d.cores >= 0
}

// scaler runs an autoscaler until the returned function is called.
func (w *world) scaler(d *demand) (a *Autoscaler, depose func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	a = NewAutoscaler(AutoscalerConfig{Store: w.store, Usage: d.usage, Asked: w.asked, Log: zap.NewNop()})
	var done sync.WaitGroup
	done.Go(func() { _ = a.Run(ctx) })
	return a, func() { cancel(); done.Wait() }
}

func scaledBy(labels ...string) option {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.AutoscaleLabel: labels[0]}
		for _, l := range labels[1:] {
			name, value, _ := strings.Cut(l, "=")
			s.Labels[api.AutoscaleLabel+name] = value
		}
	}
}

func (w *world) expectReplicas(n int) {
	w.t.Helper()
	if got := api.Replicas(w.service().Spec.Mode); got != n || len(w.tasks(isRunning)) != n {
		w.t.Fatalf("%d replicas, %d running, want %d; last step %+v%s", got, len(w.tasks(isRunning)), n, w.service().Scaled, w.dump())
	}
}

// TestAutoscaler scales a service up and down during leader changes and the loss of a node. None of these
// events may repeat or undo a scaling step.
func TestAutoscaler(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.create(2, "v1", scaledBy("2-10"))
		d := &demand{w: w, cores: 0.5}
		a, depose := w.scaler(d)
		w.wait(time.Minute)
		w.expectReplicas(2)

		d.set(4)
		w.wait(2 * time.Second)
		w.expectReplicas(6)
		s := w.service()
		if s.Revision != "web-1" || s.Previous != nil || s.UpdateStatus != nil || s.Scaled == nil || s.Scaled.From != 2 || !strings.Contains(s.Scaled.Why, "CPU 200% of one core") {
			t.Fatalf("scaling changed more than the replicas, or gave no reason: %+v, %+v", s, s.Scaled)
		}
		if state, ok := a.Autoscaling("web"); !ok || state.Min != 2 || state.Max != 10 || state.Wants != 6 || len(state.Sees) == 0 {
			t.Errorf("%+v, %v", state, ok)
		}
		for _, change := range []func(){
			func() { depose(); _, depose = w.scaler(d) },
			func() { w.depose(); depose(); w.lead(); _, depose = w.scaler(d) },
			func() { w.setNode("n2", func(n *api.Node) { n.Status.State = swarm.NodeStateDown }) },
			func() { d.set(-1) },
			func() { d.set(4) },
		} {
			change()
			w.wait(2 * time.Minute)
			w.expectReplicas(6)
		}

		d.set(0.1)
		w.wait(4 * time.Minute)
		depose() // The new leader must wait for a full cooldown period before it scales down.
		_, depose = w.scaler(d)
		w.wait(4 * time.Minute)
		w.expectReplicas(6)
		w.wait(2 * time.Minute)
		w.expectReplicas(3)

		w.update(func(tx *store.Tx) error { return tx.Delete(api.KindService, "web") })
		w.wait(time.Minute)
		depose()
	})
}

// TestAutoscalerQuota checks that two services of a stack scale up until the stack's quota is used up, and
// report why they stop. An outdated scaling decision must not exceed the quota.
func TestAutoscalerQuota(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		inShop := func(s *swarm.ServiceSpec) { s.Labels[api.StackLabel] = "shop" }
		w.create(2, "v1", scaledBy("2-10"), inShop)
		w.update(func(tx *store.Tx) error {
			other := api.Clone(w.service())
			other.ID, other.Spec.Name = "other", "other"
			other.Spec.Labels = map[string]string{api.StackLabel: "shop", "shoal.stopped": "false"}
			other.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
			q := &api.Quota{Meta: api.Meta{ID: "quota"}, Stack: "shop", QuotaLimits: api.QuotaLimits{Tasks: 8}}
			return errors.Join(tx.Put(other), tx.Put(q))
		})
		d := &demand{w: w, cores: 4}
		a, depose := w.scaler(d)
		defer depose()
		w.wait(time.Minute)
		if n := api.Replicas(w.service().Spec.Mode); n != 5 {
			t.Fatalf("%d replicas, want the 5 that the quota allows%s", n, w.dump())
		}
		if state, _ := a.Autoscaling("web"); !strings.Contains(state.Why, "the quota of stack shop allows 5 (tasks: 8, and other services use 3)") {
			t.Errorf("why it does not grow: %s", state.Why)
		}
		a.scale(t.Context(), w.service(), api.ScaleStep{From: 5, To: 6})
		if n := api.Replicas(w.service().Spec.Mode); n != 5 {
			t.Errorf("an outdated decision made %d replicas", n)
		}
	})
}

// TestAutoscalerInPreview checks that a preview environment only scales up into the part of the quota that
// the stack's other previews do not use.
func TestAutoscalerInPreview(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(2, "v1", scaledBy("2-10"), func(s *swarm.ServiceSpec) { s.Labels[api.StackLabel] = "shop--a" })
		w.update(func(tx *store.Tx) error {
			other := api.Clone(w.service())
			other.ID, other.Spec.Name = "other", "other"
			other.Spec.Labels = map[string]string{api.StackLabel: "shop--b"}
			other.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
			err := errors.Join(tx.Put(other), tx.Put(&api.Quota{Meta: api.Meta{ID: "quota"}, Stack: "shop", QuotaLimits: api.QuotaLimits{Tasks: 8}}))
			for _, name := range []string{"shop--a", "shop--b"} {
				p := &api.StackPreview{Meta: api.Meta{ID: name}, Stack: name, Of: "shop"}
				err = errors.Join(err, InheritQuota(tx, p), tx.Put(p))
			}
			return err
		})
		a, depose := w.scaler(&demand{w: w, cores: 4})
		defer depose()
		w.wait(time.Minute)
		if n := api.Replicas(w.service().Spec.Mode); n != 5 {
			t.Fatalf("%d replicas, want the 5 that the shared quota allows%s", n, w.dump())
		}
		if state, _ := a.Autoscaling("web"); !strings.Contains(state.Why, "which its previews share") {
			t.Errorf("why it does not grow: %s", state.Why)
		}
	})
}

// TestAutoscalerOutdated checks that a scaling decision is discarded if the service has changed since the
// decision was made.
func TestAutoscalerOutdated(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(2, "v1", scaledBy("1-10"))
		w.wait(time.Second)
		old := w.service()
		w.scale(5)
		a := NewAutoscaler(AutoscalerConfig{Store: w.store, Log: zap.NewNop()})
		a.scale(t.Context(), old, api.ScaleStep{From: 2, To: 3})
		w.wait(time.Second)
		w.expectReplicas(5)
		a.scale(t.Context(), w.service(), api.ScaleStep{From: 5, To: 6})
		w.wait(time.Second)
		w.expectReplicas(6)
	})
}

// TestAutoscalerAndUpdates autoscales a service during an update, while a failed update is paused, and during
// an automatic rollback.
func TestAutoscalerAndUpdates(t *testing.T) {
	for action, want := range map[string]string{swarm.UpdateFailureActionPause: "paused", swarm.UpdateFailureActionRollback: "rollback_completed"} {
		t.Run(action, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.fate = func(_ *api.Task, image string) string {
					if image == "bad" {
						return "reject"
					}
					return ""
				}
				w.create(2, "v1", scaledBy("1-10"), updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: action, Order: swarm.UpdateOrderStartFirst}))
				d := &demand{w: w, cores: 1}
				_, depose := w.scaler(d)
				defer func() { depose() }()
				w.wait(time.Minute)
				w.change("bad")
				if action == swarm.UpdateFailureActionRollback {
					d.set(3) // Raise the load before the update fails.
				}
				w.wait(time.Minute)
				if st := w.service().UpdateStatus; st == nil || string(st.State) != want {
					t.Fatalf("update status %+v, want %s%s", st, want, w.dump())
				}
				d.set(3)
				w.wait(time.Minute)
				if n := api.Replicas(w.service().Spec.Mode); n < 5 {
					t.Errorf("%d replicas, want those that the load needs%s", n, w.dump())
				}
				if st := w.service().UpdateStatus; string(st.State) != want {
					t.Errorf("scaling changed the update status to %+v", st)
				}
				good := 0
				for _, task := range w.tasks(isRunning) {
					if task.Revision == "web-1" {
						good++
					}
				}
				if good < 4 {
					t.Errorf("%d tasks of the revision that works, want all but those of the failed update%s", good, w.dump())
				}
			})
		})
	}
}

// TestSleep checks that an unused service scales to zero, and that a client connection immediately starts one
// replica, no matter how often the client retries. It also checks the cases in which neither may happen.
func TestSleep(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.create(2, "v1", scaledBy("0-5"))
		d := &demand{w: w}
		_, depose := w.scaler(d)
		defer func() { depose() }()
		idle := func(since time.Duration) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.idle = since
		}
		w.wait(time.Minute)
		w.expectReplicas(2)
		idle(14 * time.Minute)
		w.wait(3 * time.Second)
		w.expectReplicas(2)

		// The service must not scale to zero while a node does not support wake-on-connection, because that
		// node would refuse clients.
		w.setNode("n3", func(n *api.Node) { n.Features = nil })
		idle(15 * time.Minute)
		w.wait(3 * time.Second)
		w.expectReplicas(2)
		w.setNode("n3", func(n *api.Node) { n.Features = []api.Feature{api.FeatureWake} })
		w.wait(3 * time.Second)
		w.expectReplicas(0)
		if s := w.service().Scaled; s == nil || s.Why != "no connection for 15m0s" {
			t.Errorf("the last step is %+v", s)
		}
		w.wait(time.Hour)
		w.expectReplicas(0)

		// If a node without wake-on-connection support joins later, the service must scale up. That node
		// would refuse clients without waking the service.
		w.setNode("n3", func(n *api.Node) { n.Features, n.Status.State = nil, swarm.NodeStateUnknown })
		w.wait(3 * time.Second)
		w.expectReplicas(0)
		w.setNode("n3", func(n *api.Node) { n.Status.State = swarm.NodeStateReady })
		w.wait(3 * time.Second)
		w.expectReplicas(1)
		w.setNode("n3", func(n *api.Node) { n.Features = []api.Feature{api.FeatureWake} })
		w.wait(time.Minute)
		w.expectReplicas(0)

		idle(0)
		for range 3 {
			w.asked.Add("web")
			w.asked.Add("unknown")
			w.wait(starts)
		}
		w.wait(starts)
		w.expectReplicas(1)
		depose() // A new leader must neither stop nor start any replica.
		_, depose = w.scaler(d)
		w.asked.Add("web")
		w.wait(10 * time.Minute)
		w.expectReplicas(1)

		w.update(func(tx *store.Tx) error {
			s, _ := tx.Services.Get("web")
			n := api.Clone(s)
			n.Spec.Labels = api.SetStopped(n.Spec.Labels, true)
			n.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64)}
			return tx.Put(n)
		})
		w.asked.Add("web")
		w.wait(time.Minute)
		w.expectReplicas(0)
	})
}

// TestWaitingClient checks that a client waiting for a service that cannot start triggers a scale-up from
// zero once per idle period, not once per packet.
func TestWaitingClient(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.fate = func(*api.Task, string) string { return "reject" }
		w.create(0, "v1", scaledBy("0-3"))
		_, depose := w.scaler(&demand{w: w, cores: -1})
		defer depose()
		w.wait(time.Minute)
		steps := map[time.Time]int{}
		for range 3600 { // After every wake-up except the last, the service scales back to zero.
			w.asked.Add("web")
			w.wait(time.Second)
			steps[w.service().Scaled.At] = w.service().Scaled.To
		}
		woken := 0
		for _, to := range steps {
			woken += to
		}
		if woken != 4 {
			t.Errorf("woken %d times in an hour, want 4: %v", woken, steps)
		}
	})
}

// TestSleepWithoutStart checks that a service whose tasks cannot start scales back to zero, and scales up
// again for each new client. A slowly starting task or a task without metrics keeps the service scaled up.
func TestSleepWithoutStart(t *testing.T) {
	for _, test := range []struct {
		fate, idle string
		after      time.Duration // time until the service scales to zero; 0 means never
	}{
		{"reject", "15m", 15 * time.Minute},
		{"reject", "1m", time.Minute},
		{"crash 1s", "15m", 15 * time.Minute},
		{"never", "1m", 15 * time.Minute}, // A task that has not started yet may just be slow.
		{"", "1m", 0},
	} {
		t.Run(test.fate+" "+test.idle, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.fate = func(*api.Task, string) string { return test.fate }
				w.create(0, "v1", scaledBy("0-3"), func(s *swarm.ServiceSpec) { s.Labels[api.IdleLabel] = test.idle })
				a, depose := w.scaler(&demand{w: w, cores: -1})
				defer depose()
				w.wait(time.Hour)
				for range 2 { // The second iteration simulates a client that is still waiting.
					w.asked.Add("web")
					w.wait(cmp.Or(test.after, 3*time.Hour) - 3*time.Second)
					if state, _ := a.Autoscaling("web"); api.Replicas(w.service().Spec.Mode) != 1 {
						t.Fatalf("asleep too early: %+v%s", state, w.dump())
					}
					w.wait(8 * time.Second)
					s, want := w.service(), "no task kept running in the last "+test.after.String()+": see 'shoal service ps'"
					if asleep := api.Replicas(s.Spec.Mode) == 0; asleep != (test.after > 0) || asleep && s.Scaled.Why != want {
						t.Fatalf("last step %+v, want %q%s", s.Scaled, want, w.dump())
					}
				}
			})
		})
	}
}
