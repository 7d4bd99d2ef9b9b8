package orchestrator

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// writes returns an option that mounts a volume read-write. Like nodes of earlier releases, the simulated
// nodes in these tests do not enforce a single writer per volume.

func writes(source string, labels map[string]string) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{
			{Type: mount.TypeVolume, Source: source, Target: "/data", VolumeOptions: &mount.VolumeOptions{Labels: labels}},
		}
	}
}

func startsFirst(failureAction string) option {
	return func(s *swarm.ServiceSpec) {
		s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1, FailureAction: failureAction}
		s.RollbackConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
	}
}

// homeOnN1 stores a volume for the service "web" with n1 as the volume's home node.
func (w *world) homeOnN1(name string, labels map[string]string) {
	w.update(func(tx *store.Tx) error {
		return tx.Put(&api.Volume{Meta: api.Meta{ID: name}, Name: name, Home: "n1", Services: []string{"web"}, Labels: labels})
	})
}

// watchOverlap returns a flag that is set once two tasks of a slot have been allowed to run at the same time.
func (w *world) watchOverlap() *atomic.Bool {
	overlap := &atomic.Bool{}
	started := map[string]int{} // slot of each task that was started and has not exited, by task ID
	w.store.Observe(func(_ time.Time, _, now api.Object) {
		t, ok := now.(*api.Task)
		switch {
		case !ok:
		case api.Terminal(t.Status.State):
			delete(started, t.ID)
		case t.DesiredState == swarm.TaskStateRunning && t.NodeID != "":
			for id, slot := range started {
				if id != t.ID && slot == t.Slot {
					overlap.Store(true)
				}
			}
			started[t.ID] = t.Slot
		}
	})
	return overlap
}

func TestStartFirstWithVolume(t *testing.T) {
	allowed := map[string]string{api.VolumeOverlapLabel: "true"}
	for name, c := range map[string]struct {
		replicas      uint64
		source        string
		mount, volume map[string]string
		overlap       bool
		want          string
	}{
		"one replica":         {replicas: 1, source: "data", want: "1:2"},
		"a volume per slot":   {replicas: 2, source: "data{{.Task.Slot}}", want: "1:2 2:2"},
		"label in the mount":  {replicas: 1, source: "data", mount: allowed, overlap: true, want: "1:2"},
		"label on the volume": {replicas: 1, source: "data", volume: allowed, overlap: true, want: "1:2"},
		"several replicas":    {replicas: 2, source: "data", overlap: true, want: "1:2 2:2"},
		"no home":             {replicas: 1, source: "other", overlap: true, want: "1:2"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				for _, name := range []string{"data", "data1", "data2"} {
					w.homeOnN1(name, c.volume)
				}
				overlap := w.watchOverlap()
				w.create(c.replicas, "v1", writes(c.source, c.mount), startsFirst(""))
				w.wait(time.Minute)
				w.change("v2", writes(c.source, c.mount))
				w.wait(time.Minute)
				w.expectRunning(c.want)
				w.expectUpdate(swarm.UpdateStateCompleted, "")
				w.expectQuiet()
				if overlap.Load() != c.overlap {
					t.Errorf("overlap: %t%s", overlap.Load(), w.dump())
				}
				for _, task := range w.tasks(isRunning) {
					if len(task.Volumes) > 0 && task.Volumes[0].OneWriter == c.overlap || task.Status.Err != "" {
						t.Errorf("volumes %+v, error %q", task.Volumes, task.Status.Err)
					}
				}
			})
		})
	}
}

// withOneWriter runs a test on a service whose task is the only writer of its volume, and checks that the
// volume never has two writers at once.
func withOneWriter(t *testing.T, failureAction, fateOfV2 string, test func(w *world), options ...option) {
	inWorld(t, 2, func(w *world) {
		w.fate = func(_ *api.Task, image string) string {
			if image == "v2" {
				return fateOfV2
			}
			return ""
		}
		w.homeOnN1("data", nil)
		overlap := w.watchOverlap()
		w.create(1, "v1", append(options, writes("data", nil), startsFirst(failureAction))...)
		w.wait(time.Minute)
		test(w)
		if overlap.Load() {
			t.Errorf("two tasks wrote the volume%s", w.dump())
		}
	})
}

func TestWriterServesUntilItsReplacementIsPrepared(t *testing.T) {
	for _, fate := range []string{"never", "reject"} {
		withOneWriter(t, swarm.UpdateFailureActionRollback, fate, func(w *world) {
			old := w.tasks(isRunning)[0]
			w.change("v2", writes("data", nil))
			w.wait(10 * time.Minute)
			if now := w.tasks(isRunning); len(now) != 1 || now[0].ID != old.ID {
				t.Errorf("%s: the old task was stopped%s", fate, w.dump())
			}
		})
	}
}

func TestReplacementOfWriterSaysWhyItWaits(t *testing.T) {
	withOneWriter(t, "", "", func(w *world) {
		old := w.tasks(isRunning)[0]
		w.change("v2", writes("data", nil))
		w.wait(starts/2 + stops/2)
		w.expectQuiet()
		if got := w.tasks(nil)[1].Status.Err; got != api.WaitsForWriter("data", old.ID) {
			t.Errorf("error %q", got)
		}
		w.wait(time.Minute)
		w.expectRunning("1:2")
	})
}

func TestWriterIsRolledBack(t *testing.T) {
	withOneWriter(t, swarm.UpdateFailureActionRollback, "crash 1s", func(w *world) {
		w.change("v2", writes("data", nil))
		w.wait(time.Minute)
		w.expectRunning("1:1")
		w.expectUpdate(swarm.UpdateStateRollbackCompleted, "")
	})
}

func TestWriterWithoutRoomForTwo(t *testing.T) {
	large := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 3e9}}
	}
	withOneWriter(t, "", "", func(w *world) {
		w.change("v2", writes("data", nil))
		w.wait(time.Minute)
		w.expectRunning("1:2")
	}, large)
}

func TestWriterOnNodeThatIsDrainedBriefly(t *testing.T) {
	for _, drained := range []time.Duration{0, stops / 2, time.Minute} {
		withOneWriter(t, "", "", func(w *world) {
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
			w.change("v2", writes("data", nil))
			w.wait(drained)
			w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityActive })
			w.wait(time.Minute)
			w.expectRunning("1:2")
		})
	}
}

// When the service gets more replicas, a task that was prepared as the volume's only writer must lose that
// mark. Otherwise its node would wait for the old task to stop, which a start-first update only does after
// the new task runs.
func TestWriterGetsMoreReplicasDuringUpdate(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.homeOnN1("data", nil)
		w.create(1, "v1", writes("data", nil), startsFirst(""))
		w.wait(time.Minute)
		w.change("v2", writes("data", nil))
		w.wait(0)
		w.scale(2)
		w.wait(time.Minute)
		w.expectRunning("1:2 2:2")
		if v := w.tasks(isRunning)[0].Volumes; v[0].OneWriter {
			t.Errorf("volumes: %+v", v)
		}
	})
}

// The API rejects a canary of a service that is the only writer of a volume, but an earlier release may have
// stored such a canary.
func TestCanaryOfWriterGetsNoNode(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.homeOnN1("data", nil)
		stable := &api.Service{Meta: api.Meta{ID: "stable"}}
		stable.Spec.Name = "stable"
		stable.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64)}
		stable.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
		writes("data", nil)(&stable.Spec)
		w.update(func(tx *store.Tx) error { return tx.Put(stable) })
		w.create(1, "v2", writes("data", nil), func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.CanaryOfLabel: "stable"} })
		w.wait(time.Minute)
		if task := w.tasks(nil)[0]; task.NodeID != "" || !strings.Contains(task.Status.Err, "allows one writer") {
			t.Error(w.dump())
		}
	})
}
