package orchestrator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
)

// fromCompose gives a service the label and the update settings of a Compose project.
func fromCompose(s *swarm.ServiceSpec) {
	s.Labels = map[string]string{api.ComposeLabel: "true"}
	s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst, FailureAction: swarm.UpdateFailureActionRollback}
}

func restartsOnFailure(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}
}

// reportOf changes the stored tasks of a revision as a report of their node would.
func (w *world) reportOf(revision string, change func(*api.Task)) {
	w.t.Helper()
	w.update(func(tx *store.Tx) error {
		for _, t := range w.tasks(func(t *api.Task) bool { return t.Revision == revision }) {
			t = api.Clone(t)
			change(t)
			if err := tx.Put(t); err != nil {
				return err
			}
		}
		return nil
	})
	w.wait(0)
}

// onlyV2 gives the tasks of the image v2 a fate.
func (w *world) onlyV2(fate string) {
	w.fate = func(_ *api.Task, image string) string {
		if image == "v2" {
			return fate
		}
		return ""
	}
}

func TestServerThatExitsFailsItsUpdate(t *testing.T) {
	checked := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
	}
	fromSwarm := func(s *swarm.ServiceSpec) { s.Labels = nil }
	for name, test := range map[string]struct {
		options []option
		ran     time.Duration
		fails   bool
	}{
		"a published port":           {[]option{published}, time.Second, true},
		"a database":                 {[]option{checked}, time.Hour, true},
		"a step with a health check": {[]option{checked}, time.Second, false},
		"a step":                     {nil, time.Hour, false},
		"a Swarm stack":              {[]option{published, fromSwarm}, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.onlyV2("complete 1s")
				options := append([]option{fromCompose, restartsOnFailure}, test.options...)
				w.create(1, "v1", options...)
				w.wait(test.ran)
				w.change("v2", options...)
				w.wait(time.Minute)
				if test.fails {
					w.expectUpdate(swarm.UpdateStateRollbackCompleted, health.ServerExited)
					w.expectRunning("1:1")
				} else {
					w.expectUpdate(swarm.UpdateStateCompleted, "")
				}
			})
		})
	}
}

func TestUpdateWaitsForTheFirstHealthCheck(t *testing.T) {
	for name, test := range map[string]struct{ startup, wait time.Duration }{
		"a fast start": {0, minHealthWait},
		"a slow start": {2 * time.Minute, 4 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.onlyV2("never")
				w.create(1, "v1", fromCompose)
				w.wait(5 * time.Minute)
				w.reportOf("web-1", func(t *api.Task) { t.Status.Timestamp = t.CreatedAt.Add(test.startup) })
				w.change("v2")
				w.wait(time.Second)
				w.reportOf("web-2", func(t *api.Task) {
					t.SetStatus(swarm.TaskStatus{State: swarm.TaskStateStarting, Err: "no answer"}, &api.Reason{Code: api.ReasonNotHealthyYet})
				})
				w.wait(test.wait - time.Second)
				w.expectQuiet()
				w.expectRollouts("update running")
				w.wait(2 * time.Second)
				if r := w.service().Rollout(); r.Kind != api.RolloutRollback || !strings.HasSuffix(r.Message, "no answer") {
					t.Errorf("the rollout is %+v", r)
				}
				w.expectRunning("1:1")
			})
		})
	}
}

func TestTaskWithoutPortsNeverRunsTwice(t *testing.T) {
	defaultOrder := func(s *swarm.ServiceSpec) { s.Labels[api.DefaultOrderLabel] = "true" }
	update := func(w *world) { w.change("v2") }
	drain := func(w *world) {
		w.setNode(w.tasks(nil)[0].NodeID, func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	}
	for name, test := range map[string]struct {
		options           []option
		replace           func(*world)
		noPorts, overlaps bool
	}{
		"an update":         {[]option{fromCompose, defaultOrder}, update, true, false},
		"a drain":           {[]option{fromCompose, defaultOrder}, drain, true, false},
		"an internal API":   {[]option{fromCompose, defaultOrder}, update, false, true},
		"an explicit order": {[]option{fromCompose}, update, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.create(1, "v1", test.options...)
				w.wait(time.Minute)
				w.reportOf("web-1", func(t *api.Task) { t.Listening = &api.Listening{NoPorts: test.noPorts} })
				first := w.tasks(nil)[0].ID
				test.replace(w)
				overlapped := false
				for range 200 {
					w.wait(50 * time.Millisecond)
					overlapped = overlapped || len(w.tasks(func(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning })) > 1
				}
				if running := w.tasks(isRunning); overlapped != test.overlaps || len(running) != 1 || running[0].ID == first {
					t.Errorf("two tasks ran at the same time: %t%s", overlapped, w.dump())
				}
			})
		})
	}
}

// retarget changes only the target of the service's published port, as the cluster API does.
func (w *world) retarget(target uint32) {
	w.update(func(tx *store.Tx) error {
		old := w.service()
		s := api.Clone(old)
		s.Previous, s.PreviousRevision = &old.Spec, old.Revision
		port := old.Endpoint.Ports[0]
		port.TargetPort = target
		s.Endpoint.Ports = []swarm.PortConfig{port}
		s.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: s.Endpoint.Ports}
		MarkPortChange(s, old)
		RequestRollout(s, old, time.Now())
		return tx.Put(s)
	})
}

func TestNewTargetOfAPublishedPort(t *testing.T) {
	for name, test := range map[string]struct {
		last   api.Listening
		state  swarm.UpdateState
		target uint16
	}{
		"the task listens": {api.Listening{Open: []uint16{80, 81}}, swarm.UpdateStateCompleted, 81},
		"a mistake":        {api.Listening{Open: []uint16{80}, Closed: []uint16{81}, Overdue: true}, swarm.UpdateStateRollbackCompleted, 80},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				probed := func(l api.Listening) { w.reportOf("web-1", func(t *api.Task) { t.Listening = &l }) }
				w.create(1, "v1", fromCompose, published)
				w.wait(time.Minute)
				probed(api.Listening{Open: []uint16{80}})
				w.retarget(81)
				w.wait(time.Second)
				probed(api.Listening{Open: []uint16{80}, Closed: []uint16{81}})
				w.wait(time.Minute)
				w.expectUpdate(swarm.UpdateStateUpdating, "")
				if former := w.service().FormerPortsOf(w.tasks(nil)[0]); len(former) != 1 || former[0].Target != 80 {
					t.Errorf("the task gets connections on the former ports %v", former)
				}
				probed(test.last)
				w.wait(time.Minute)
				w.expectUpdate(test.state, "")
				if s := w.service(); s.PortChange != nil || s.TCPTargets()[8080] != test.target || len(w.tasks(nil)) != 1 {
					t.Errorf("ports %+v, change %+v%s", s.Endpoint.Ports, s.PortChange, w.dump())
				}
			})
		})
	}
}

func TestBrokenVersionLeavesAWorkerRunning(t *testing.T) {
	defaults := func(s *swarm.ServiceSpec) {
		s.Labels[api.DefaultOrderLabel] = "true"
		s.UpdateConfig.Parallelism = api.ComposeParallelism
	}
	inWorld(t, 2, func(w *world) {
		w.onlyV2("crash 3s")
		w.create(3, "v1", fromCompose, defaults)
		w.wait(time.Minute)
		w.reportOf("web-1", func(t *api.Task) { t.Listening = &api.Listening{NoPorts: true} })
		old := w.tasks(isRunning)
		w.change("v2", fromCompose, defaults)
		w.wait(time.Minute)
		stayed := w.tasks(func(t *api.Task) bool {
			return isRunning(t) && slices.ContainsFunc(old, func(o *api.Task) bool { return o.ID == t.ID })
		})
		if len(stayed) != 1 || len(w.tasks(isRunning)) != 3 {
			t.Errorf("%d of the old tasks have kept running, want 1%s", len(stayed), w.dump())
		}
	})
}

func TestUpdateWaitsForThePortOfASidecar(t *testing.T) {
	for state, last := range map[swarm.UpdateState]api.Listening{
		swarm.UpdateStateCompleted:         {Open: []uint16{80}},
		swarm.UpdateStateRollbackCompleted: {Closed: []uint16{80}, Overdue: true},
	} {
		inWorld(t, 1, func(w *world) {
			w.create(1, "v1", fromCompose, published)
			w.wait(time.Minute)
			w.reportOf("web-1", func(t *api.Task) { t.Listening = &api.Listening{Open: []uint16{80}} })
			w.change("v2", fromCompose, published)
			w.wait(2 * time.Second)
			w.reportOf("web-2", func(t *api.Task) { t.Listening = &api.Listening{Awaited: true} })
			w.wait(time.Minute)
			w.expectUpdate(swarm.UpdateStateUpdating, "")
			w.reportOf("web-2", func(t *api.Task) { t.Listening = &last })
			w.wait(time.Minute)
			w.expectUpdate(state, "")
		})
	}
}
