package serviceapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func replicas(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func label(labels ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.StackLabel: "shop"}
		for _, l := range labels {
			name, value, _ := strings.Cut(l, "=")
			s.Labels[name] = value
		}
	}
}

// autoscale simulates one scaling step of the autoscaler.
func autoscale(w *controltest.World, id string, n int) {
	w.T.Helper()
	s := api.Clone(w.Service(id))
	replicas(uint64(n))(&s.Spec)
	s.Scaled = &api.ScaleStep{To: n, Why: "the load", At: time.Unix(1, 0)}
	w.Put(s)
}

// TestScaledServices checks whether the autoscaler's or the client's replica count applies after an update,
// depending on how the client built the spec.
func TestScaledServices(t *testing.T) {
	w := controltest.New(t)
	file := func(changes ...func(*swarm.ServiceSpec)) swarm.ServiceSpec {
		return controltest.Spec("web", append([]func(*swarm.ServiceSpec){label("shoal.autoscale=2-10")}, changes...)...)
	}
	id := w.Create(file(replicas(3))).ID
	want := func(what string, n int) {
		t.Helper()
		if got := api.Replicas(w.Service(id).Spec.Mode); got != n {
			t.Errorf("%s: %d replicas, want %d", what, got, n)
		}
	}
	want("the first deployment", 3)
	autoscale(w, id, 7)
	index := control.StackIndex(w.View(), "shop")
	autoscale(w, id, 6)
	if control.StackIndex(w.View(), "shop") != index {
		t.Error("a step of the autoscaler outdates plans")
	}

	deploy := func(s swarm.ServiceSpec) {
		t.Helper()
		if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: s}); err != nil {
			t.Fatal(err)
		}
	}
	first := w.Service(id)
	deploy(file(replicas(3)))
	want("the same file", 6)
	if s := w.Service(id); s.Revision != first.Revision || s.Scaled == nil {
		t.Errorf("the same file made revision %s, last step %+v", s.Revision, s.Scaled)
	}
	sent := file(replicas(3))
	if got := serviceapi.ScaleWarnings(w.Control, id, &sent); len(got) != 1 || !strings.Contains(got[0], "service web has 6 replicas, not 3: it is autoscaled by shoal.autoscale=2-10") {
		t.Errorf("warnings %q", got)
	}
	deploy(file())
	want("a file without a number", 6)
	deploy(file(replicas(3), func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "other" }))
	want("a file with another image", 6)
	autoscale(w, id, 8)
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	want("a rollback", 8)

	w.Change(id, replicas(4))
	want("service scale", 4)
	s := w.Service(id)
	next := specs.Copy(s.Spec)
	replicas(11)(&next)
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next}), errdefs.IsInvalidArgument,
		"replicas 11: the autoscaler keeps service web within 2-10 (shoal.autoscale=2-10)")
	w.Change(id, label("shoal.autoscale=5-6"))
	want("another range", 5)
	w.Change(id, label())
	if want("without the label", 5); w.Service(id).Scaled != nil {
		t.Error("the last step stays without an autoscaler")
	}
	deploy(controltest.Spec("web", replicas(1)))
	want("a file without the label", 1)
	deploy(file(replicas(4)))
	want("a file with the label for the first time", 4)
}

// TestTerraform deploys specs the way the Terraform provider sends them, with the runtime set and always with
// registry credentials. These specs must not undo the autoscaler's changes, and users must still be able to
// scale the service.
func TestTerraform(t *testing.T) {
	w := controltest.New(t)
	const auth = "e30=" // This is "{}" in base64.
	file := func(n uint64, image string) swarm.ServiceSpec {
		return controltest.Spec("web", label("shoal.autoscale=3-10"), replicas(n), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Runtime = swarm.RuntimeContainer
			s.TaskTemplate.ContainerSpec.Image = image
		})
	}
	id, err := serviceapi.Create(t.Context(), w.Control, file(2, "v1"), auth)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		what string
		do   func()
		want int
	}{
		{"created, below the range", func() {}, 3},
		{"the same file", func() { autoscale(w, id, 7); send(w, id, file(2, "v1"), auth) }, 7},
		{"another image", func() { send(w, id, file(2, "v2"), auth) }, 7},
		{"service scale", func() { w.Change(id, replicas(4)) }, 4},
		{"the same file after service scale", func() { autoscale(w, id, 8); send(w, id, file(2, "v2"), auth) }, 8},
		{"service scale to the same number", func() { w.Change(id, replicas(4)) }, 4},
		{"service update --with-registry-auth", func() {
			autoscale(w, id, 6)
			send(w, id, w.Service(id).Spec, auth)
			autoscale(w, id, 7)
			send(w, id, file(2, "v3"), auth)
		}, 7},
		{"another number in the file", func() { send(w, id, file(5, "v2"), auth) }, 5},
		{"this file again", func() { autoscale(w, id, 9); send(w, id, file(5, "v2"), auth) }, 9},
	} {
		step.do()
		if got := api.Replicas(w.Service(id).Spec.Mode); got != step.want {
			t.Errorf("%s: %d replicas, want %d", step.what, got, step.want)
		}
	}
	sent := file(5, "v2")
	if got := serviceapi.ScaleWarnings(w.Control, id, &sent); len(got) != 1 {
		t.Errorf("warnings %q", got)
	}
}

func send(w *controltest.World, id string, s swarm.ServiceSpec, auth string) {
	w.T.Helper()
	if err := serviceapi.Update(w.T.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: s, RegistryAuth: auth}); err != nil {
		w.T.Fatal(err)
	}
}

func TestAutoscaleAdmission(t *testing.T) {
	w := controltest.New(t)
	global := func(s *swarm.ServiceSpec) { s.Mode.Global = &swarm.GlobalService{} }
	job := func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} }
	limited := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 5e8}}
	}
	for _, test := range []struct {
		says    string
		changes []func(*swarm.ServiceSpec)
	}{
		{"label shoal.autoscale=2-10: only replicated services can be scaled, and this one is global", []func(*swarm.ServiceSpec){label("shoal.autoscale=2-10"), global}},
		{"this one is replicated-job", []func(*swarm.ServiceSpec){label("shoal.autoscale=2-10"), job}},
		{"no client can connect to this service: publish a port in ingress mode", []func(*swarm.ServiceSpec){label("shoal.autoscale=0-5")}},
		{"label shoal.autoscale.schedule=Sat,Sun 0-1: a service that scales to zero is started by an incoming connection", []func(*swarm.ServiceSpec){label("shoal.autoscale=1-4", "shoal.autoscale.schedule=Sat,Sun 0-1")}},
		{"label shoal.idle has no effect unless the range of replicas begins with 0, such as shoal.autoscale=0-5", []func(*swarm.ServiceSpec){label("shoal.autoscale=1-5", "shoal.idle=15m")}},
		{"label shoal.wake.except=loadbalancer: must be IP addresses or subnets", []func(*swarm.ServiceSpec){label("shoal.autoscale=0-5", "shoal.wake.except=loadbalancer"), controltest.Publish(swarm.PortConfig{TargetPort: 80})}},
		{"did you mean shoal.autoscale.memory?", []func(*swarm.ServiceSpec){label("shoal.autoscale=1-5", "shoal.autoscale.memroy=80%")}},
		{"cannot use more than 100% of its CPU limit", []func(*swarm.ServiceSpec){label("shoal.autoscale=1-5", "shoal.autoscale.cpu=200%"), limited}},
		{"tasks on network host have no connections of their own", []func(*swarm.ServiceSpec){label("shoal.autoscale=1-5", "shoal.autoscale.connections=100"), controltest.OnNetworks("host")}},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", test.changes...), "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, test.says)
	}
}

func TestExplainAutoscaling(t *testing.T) {
	w := controltest.New(t)
	id := w.Create(controltest.Spec("web", label("shoal.autoscale=2-10"))).ID
	if e, err := serviceapi.Explain(w.Control, "web"); err != nil || e.Autoscaling == nil || e.Autoscaling.Replicas != 2 || e.Autoscaling.Max != 10 || !strings.Contains(e.Autoscaling.Why, "is waiting for metrics") {
		t.Errorf("%+v, %v", e.Autoscaling, err)
	}
	w.Scaling = func(string) (api.Autoscaling, bool) {
		return api.Autoscaling{Min: 2, Max: 10, Wants: 4, Why: "CPU"}, true
	}
	autoscale(w, id, 3)
	if e, err := serviceapi.Explain(w.Control, "web"); err != nil || e.Autoscaling.Wants != 4 || e.Autoscaling.Replicas != 3 || e.Autoscaling.Last.Why != "the load" {
		t.Errorf("%+v, %v", e.Autoscaling, err)
	}
	w.Change(id, label("shoal.autoscale=2-10", "shoal.stopped=true"))
	if e, err := serviceapi.Explain(w.Control, "web"); err != nil || e.Autoscaling != nil || len(e.Notes) != 1 || !strings.HasPrefix(e.Notes[0], "the service is stopped") {
		t.Errorf("stopped: %+v, %+v, %v", e.Autoscaling, e.Notes, err)
	}
	w.Create(controltest.Spec("db"))
	if e, err := serviceapi.Explain(w.Control, "db"); err != nil || e.Autoscaling != nil {
		t.Errorf("a service without an autoscaler: %+v, %v", e.Autoscaling, err)
	}
}

// TestCreatedOutsideRange checks that creating a service with a replica count outside its autoscaling range
// gives a warning. The replica count of a new service comes from a command as often as from a file.
func TestCreatedOutsideRange(t *testing.T) {
	w := controltest.New(t)
	sent := controltest.Spec("web", label("shoal.autoscale=2-5"), replicas(12))
	w.Create(sent)
	if got, want := serviceapi.ScaleWarnings(w.Control, "web", &sent), "service web has 5 replicas, not 12: the autoscaler keeps it within 2-5 (shoal.autoscale=2-5)"; len(got) != 1 || got[0] != want {
		t.Errorf("warnings %q, want %q", got, want)
	}
}
