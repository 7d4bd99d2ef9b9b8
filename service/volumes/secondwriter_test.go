package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// tryChange is like change, but gives only these answers, and returns the error.
func (w *world) tryChange(name string, answered api.Answered, options ...func(*swarm.ServiceSpec)) error {
	s, err := control.FindService(w.View(), name)
	w.must(err)
	spec := specs.Copy(s.Spec)
	for _, option := range options {
		option(&spec)
	}
	return serviceapi.Update(control.WithAnswered(w.ctx, answered), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: spec})
}

func (w *world) tryCreate(name string, options ...func(*swarm.ServiceSpec)) error {
	_, err := serviceapi.Create(w.ctx, w.Control, controltest.Spec(name, options...), "")
	return err
}

func (w *world) wantSecondWriter(what string, err error) {
	w.t.Helper()
	if api.ReasonOf(err).Code != api.ReasonUnanswered || !strings.Contains(err.Error(), api.VolumeOverlapLabel+"=true") {
		w.t.Errorf("%s: got %v, want the refusal of a second writer", what, err)
	}
}

func (w *world) awaitWriters(want ...api.LastWriter) {
	w.await("the writers are recorded", func() bool { return slices.Equal(w.volume("data").LastWriters, want) })
}

func runsCommand(command string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Args = []string{command} }
}

func TestSecondWriterIsRefused(t *testing.T) {
	global := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }
	job := func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(2)), TotalCompletions: new(uint64(2))}}
	}
	otherVariables := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"NAME=test"} }
	simulate(t, 2, func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		w.wantSecondWriter("two replicas", w.tryChange("db", nil, replicas(2)))
		w.wantSecondWriter("autoscaling", w.tryChange("db", nil, addLabel(api.AutoscaleLabel, "1-2")))
		w.wantSecondWriter("a twin", w.tryCreate("twin", mounts("data")))
		w.wantSecondWriter("a twin with other variables", w.tryCreate("twin", mounts("data"), otherVariables))
		w.wantSecondWriter("a global twin", w.tryCreate("twin", mounts("data"), global))
		w.wantSecondWriter("replicas of another program", w.tryCreate("tool", mounts("data"), runsCommand("tool"), replicas(2)))
		w.must(w.tryCreate("reader", mounts("data"), readOnly))

		w.awaitWriters(api.LastWriter{Service: "db", Alone: true})
		w.change("db", replicas(0))
		w.rest()
		w.wantSecondWriter("two replicas after none", w.tryChange("db", nil, replicas(2)))
		w.removeService("db")
		w.rest()
		w.wantSecondWriter("two replicas after a removal", w.tryCreate("db", mounts("data"), replicas(2)))
		w.wantSecondWriter("another mode", w.tryCreate("db", mounts("data"), job))

		w.must(w.tryCreate("db", mounts("data")))
		w.must(w.tryCreate("backup", mounts("data"), runsCommand("backup")))
		w.wantSecondWriter("two replicas beside a tool", w.tryChange("db", nil, replicas(2)))
		w.must(w.tryChange("db", nil, replicas(2), relabeled(api.VolumeOverlapLabel+"=true")))
	})
}

func TestReplicasThatShareAVolumeAreNotRefusedAgain(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("web", "n1", mounts("data"))
		w.must(w.tryCreate("worker", mounts("data"), runsCommand("work")))
		refusal := w.tryChange("web", nil, replicas(2))
		w.must(w.tryChange("web", api.Answered{api.ReasonOf(refusal).Name}, replicas(2)))
		w.must(w.tryChange("web", nil, replicas(3)))
		w.awaitWriters(api.LastWriter{Service: "web"}, api.LastWriter{Service: "worker", Alone: true})

		w.removeService("web")
		w.rest()
		w.removeService("worker")
		w.rest()
		w.must(w.tryCreate("worker", mounts("data"), runsCommand("work")))
		w.must(w.tryCreate("web", mounts("data"), replicas(3)))

		w.must(w.tryChange("web", nil, replicas(1)))
		w.wantSecondWriter("replicas after one task", w.tryChange("web", nil, replicas(3)))
		web, err := control.FindService(w.View(), "web")
		w.must(err)
		w.must(w.RollBackTo(web.ID, ""))
	})
}

func TestReplicasOnANetworkShareStartAgain(t *testing.T) {
	onShare := func(s *swarm.ServiceSpec) {
		options := map[string]string{"type": "nfs", "o": "addr=192.0.2.1", "device": ":/uploads"}
		s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.DriverConfig = &mount.Driver{Options: options}
	}
	simulate(t, 1, func(w *world) {
		w.must(w.tryCreate("worker", mounts("uploads"), onShare, runsCommand("work"), replicas(2)))
		w.must(w.tryCreate("web", mounts("uploads"), onShare))
		w.runs("web", "n1")
		w.wantSecondWriter("replicas of the running service", w.tryChange("web", nil, replicas(2)))
		w.must(w.tryChange("worker", nil, replicas(0)))
		w.rest()
		w.must(w.tryChange("worker", nil, replicas(2)))
	})
}

func TestTwinsThatShareAVolumeAreNotRefusedAgain(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("a", "n1", mounts("data", api.VolumeOverlapLabel+"=true"))
		w.must(w.tryCreate("b", mounts("data")))
		w.must(w.tryChange("a", nil, relabeled()))
		w.rest()
		// Docker's client updates the services of a stack one after the other.
		w.must(w.tryChange("a", nil, runsCommand("next")))
		w.rest()
		w.must(w.tryChange("b", nil, runsCommand("next")))
		w.awaitWriters(api.LastWriter{Service: "a", HadTwin: true}, api.LastWriter{Service: "b", HadTwin: true})

		w.must(w.tryChange("a", nil, replicas(0)))
		w.rest()
		w.must(w.tryChange("b", nil, replicas(0)))
		w.rest()
		w.must(w.tryChange("a", nil, replicas(1)))
		w.must(w.tryChange("b", nil, replicas(1)))

		w.removeService("b")
		w.wantSecondWriter("replicas after the twin has gone", w.tryChange("a", nil, replicas(2)))
		w.wantSecondWriter("another twin", w.tryCreate("c", mounts("data"), runsCommand("next")))
	})
}

// TestTwinsOfANewStack creates services one after the other, as "docker stack deploy" does.
func TestTwinsOfANewStack(t *testing.T) {
	inStack := func(name string) func(*swarm.ServiceSpec) { return addLabel(api.StackLabel, name) }
	simulate(t, 1, func(w *world) {
		for _, name := range []string{"data", "old"} {
			w.must(w.tryCreate("shop_"+name, mounts(name), inStack("shop")))
			w.runs("shop_"+name, "n1")
		}
		w.wantSecondWriter("a twin in another stack", w.tryCreate("blog_twin", mounts("data"), inStack("blog")))
		w.must(w.tryCreate("shop_twin", mounts("data"), inStack("shop")))

		time.Sleep(2 * time.Minute)
		w.wantSecondWriter("a twin in a later deployment", w.tryCreate("shop_late", mounts("old"), inStack("shop")))
	})
}
