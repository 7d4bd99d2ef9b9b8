package serviceapi_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestRevisionChangesOnlyWithWhatTasksDependOn(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
	first := s.Revision
	r, ok := w.View().Revisions.Get(first)
	if !ok || r.Number != 1 || r.ServiceID != s.ID || r.Spec.TaskTemplate.ContainerSpec.Image != "busybox" {
		t.Fatalf("first revision: %+v", r)
	}

	steps := []struct {
		name    string
		change  func(*swarm.ServiceSpec)
		renewed bool
	}{
		{"scale", func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(5))} }, false},
		{"service label", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"a": "b"} }, false},
		{"update config", func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 2} }, false},
		{"nothing", func(*swarm.ServiceSpec) {}, false},
		{"defaults as they are shown", func(s *swarm.ServiceSpec) { *s = specs.WithDefaults(*s) }, false},
		{"another ingress port", func(s *swarm.ServiceSpec) {
			controltest.Publish(controltest.Ingress(80, 8080), controltest.Ingress(81, 8081))(s)
		}, false},
		{"environment", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"A=1"} }, true},
		{"host port", func(s *swarm.ServiceSpec) {
			controltest.Publish(controltest.Ingress(80, 8080), controltest.Host(81, 8081))(s)
		}, true},
		{"no ingress port", func(s *swarm.ServiceSpec) { controltest.Publish(controltest.Host(81, 8081))(s) }, true},
		{"two host ports", func(s *swarm.ServiceSpec) {
			controltest.Publish(controltest.Host(81, 8081), controltest.Host(82, 8082))(s)
		}, true},
		{"their order", func(s *swarm.ServiceSpec) {
			controltest.Publish(controltest.Host(82, 8082), controltest.Host(81, 8081))(s)
		}, false},
		{"forced", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }, true},
	}
	number := uint64(1)
	for _, step := range steps {
		before := w.Service(s.ID)
		after := w.Change(s.ID, step.change)
		if renewed := after.Revision != before.Revision; renewed != step.renewed {
			t.Errorf("%s: new revision: %v, want %v", step.name, renewed, step.renewed)
		}
		previous, revision := &before.Spec, before.Revision
		if specs.Same(after.Spec, before.Spec) { // An unchanged spec does not replace the stored previous spec.
			previous, revision = before.Previous, before.PreviousRevision
		}
		if after.PreviousRevision != revision || !specs.Same(after.Previous, previous) {
			t.Errorf("%s: previous spec or revision not kept", step.name)
		}
		if step.renewed {
			number++
		}
		if r, _ := w.View().Revisions.Get(after.Revision); r == nil || r.Number != number {
			t.Errorf("%s: revision %+v, want number %d", step.name, r, number)
		}
	}
}

// TestAlikeRevisions checks that revisions which differ only in placement are recognized as equivalent, even
// if other revisions were created in between.
func TestAlikeRevisions(t *testing.T) {
	w := controltest.New(t)
	id := w.Create(controltest.Spec("web")).ID
	placed := func(p *swarm.Placement) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = p }
	}
	image := func(name string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = name }
	}
	managers := &swarm.Placement{Constraints: []string{"node.role==manager"}}
	first, _ := w.View().Revisions.Get(w.Service(id).Revision)
	seen := map[*api.Revision]string{first: "first"} // The map holds the expected value of each revision's Like field.
	for _, step := range []struct {
		name   string
		change func(*swarm.ServiceSpec)
		like   string
	}{
		{"constraint", placed(managers), "first"},
		{"other constraint", placed(&swarm.Placement{Constraints: []string{"node.role==worker"}}), "first"},
		{"preference", placed(&swarm.Placement{Preferences: []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: "node.labels.zone"}}}}), "first"},
		{"image", image("other"), "image"},
		{"other image placed", placed(managers), "image"},
		{"both", func(s *swarm.ServiceSpec) { image("busybox")(s); placed(&swarm.Placement{MaxReplicas: 2})(s) }, "first"},
		{"port and placement", func(s *swarm.ServiceSpec) { controltest.Publish(controltest.Host(80, 8080))(s); placed(managers)(s) }, "port and placement"},
	} {
		now := w.Change(id, step.change)
		r, _ := w.View().Revisions.Get(now.Revision)
		for other, like := range seen {
			if alike := r.SameExceptPlacement(other); alike != (like == step.like) {
				t.Errorf("%s, and one that is like %s: alike %v", step.name, like, alike)
			}
		}
		seen[r] = step.like
	}
}

func TestRollbackReturnsToThePreviousRevision(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Rollback: true}),
		errdefs.IsFailedPrecondition, "service web does not have a previous spec")

	updated := w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "busybox:2" })
	if err := serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: updated.Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	back := w.Service(s.ID)
	if back.Revision != s.Revision || back.PreviousRevision != updated.Revision || back.Spec.TaskTemplate.ContainerSpec.Image != "busybox" {
		t.Fatalf("rolled back to %+v", back)
	}
	if back.UpdateStatus == nil || back.UpdateStatus.State != swarm.UpdateStateRollbackStarted {
		t.Fatalf("update status: %+v", back.UpdateStatus)
	}
	again := w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"a": "b"} })
	if again.UpdateStatus != nil {
		t.Fatalf("update status not cleared: %+v", again.UpdateStatus)
	}
	if got := w.View().Revisions.Len(); got != 2 {
		t.Fatalf("%d revisions, want 2", got)
	}
}

func TestUpdateBesideStatusChange(t *testing.T) {
	w := controltest.New(t)
	read := w.Create(controltest.Spec("web"))
	completed := api.Clone(read)
	rollouttest.SetStatus(completed, &swarm.UpdateStatus{State: swarm.UpdateStateCompleted}, nil)
	w.Put(completed)
	if spec, err := serviceapi.SpecAt(w.Control, "web", read.Version); err != nil || !specs.Same(spec, read.Spec) {
		t.Fatalf("the spec that was read: %+v, %v", spec, err)
	}
	update := serviceapi.UpdateRequest{Version: read.Version, Spec: controltest.Spec("web", controltest.Image("app:2"))}
	if err := serviceapi.Update(t.Context(), w.Control, "web", update); err != nil {
		t.Fatalf("after a change of the status: %v", err)
	}
	if err := serviceapi.Update(t.Context(), w.Control, "web", update); !errors.Is(err, control.ErrOutOfSequence) {
		t.Errorf("after a change of the spec: %v", err)
	}
	if _, err := serviceapi.SpecAt(w.Control, "web", read.Version); !errors.Is(err, control.ErrOutOfSequence) {
		t.Errorf("the spec that was replaced: %v", err)
	}
}

func TestUpdateIsOptimistic(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"a": "b"} })
	if err := serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Spec: s.Spec}); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("got %v", err)
	}
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, "nosuch", serviceapi.UpdateRequest{}), errdefs.IsNotFound, "service nosuch not found")
}

func TestUpdateRefusesChangeOfNameAndMode(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Spec: controltest.Spec("other")}),
		errdefs.IsNotImplemented, "renaming services is not supported")
	global := controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Mode.Global = &swarm.GlobalService{} })
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Spec: global}),
		errdefs.IsNotImplemented, "service mode change is not allowed")
}

func TestRegistryAuthIsKeptAndNeverShown(t *testing.T) {
	w := controltest.New(t)
	const auth = "eyJ1c2VybmFtZSI6InUifQ=="
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("bad"), "not base64!")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "X-Registry-Auth")
	id, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web"), auth)
	if err != nil {
		t.Fatal(err)
	}
	if s := w.Change(id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }); s.RegistryAuth.Reveal() != auth {
		t.Fatalf("lost credentials: %q", s.RegistryAuth)
	}
	s := w.Service(id)
	controltest.WantError(t, serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: s.Spec, RegistryAuthFrom: "elsewhere"}),
		errdefs.IsInvalidArgument, "unsupported registryAuthFrom value")
	if err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: s.Spec, RegistryAuth: "e30="}); err != nil {
		t.Fatal(err)
	}
	if got := w.Service(id); got.RegistryAuth.Reveal() != "e30=" || got.Revision != s.Revision {
		t.Fatalf("new credentials: %q, revision changed: %v", got.RegistryAuth, got.Revision != s.Revision)
	}
	shown, err := serviceapi.Get(w.Control, id, true)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(fmt.Sprintf("%+v", shown), auth) {
		t.Fatal("credentials are shown")
	}
}

func TestConcurrentCreatesOfOneName(t *testing.T) {
	w := controltest.New(t)
	errs := controltest.Race(8, func(int) error {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web"), "")
		return err
	})
	controltest.OneWins(t, errs, errdefs.IsAlreadyExists, "name conflicts with an existing object: service web already exists")
}

func TestConcurrentCreatesWithOnePort(t *testing.T) {
	w := controltest.New(t)
	errs := controltest.Race(8, func(i int) error {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec(fmt.Sprint("web", i), controltest.Publish(controltest.Ingress(80, 8080))), "")
		return err
	})
	controltest.OneWins(t, errs, errdefs.IsInvalidArgument, "port '8080' is already in use by service 'web")
}

func TestConcurrentAutomaticPortsDiffer(t *testing.T) {
	w := controltest.New(t)
	for i, err := range controltest.Race(16, func(i int) error {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec(fmt.Sprint("web", i), controltest.Publish(controltest.Ingress(80, 0))), "")
		return err
	}) {
		if err != nil {
			t.Fatalf("create %d: %v", i, err)
		}
	}
	seen := map[uint32]bool{}
	for s := range w.View().Services.All() {
		port := s.Endpoint.Ports[0].PublishedPort
		if port < 30000 || port > 32767 || seen[port] {
			t.Errorf("service %s has port %d", s.Spec.Name, port)
		}
		seen[port] = true
	}
}

func TestConcurrentUpdatesFromOneVersion(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	errs := controltest.Race(8, func(i int) error {
		next := specs.Copy(s.Spec)
		next.TaskTemplate.ForceUpdate = uint64(i + 1)
		return serviceapi.Update(t.Context(), w.Control, "web", serviceapi.UpdateRequest{Version: s.Version, Spec: next})
	})
	controltest.OneWins(t, errs, func(err error) bool { return errors.Is(err, control.ErrOutOfSequence) }, "update out of sequence")
	if n := w.View().Revisions.Len(); n != 2 {
		t.Errorf("%d revisions, want 2: losers wrote something", n)
	}
}

func args(filter string) filters.Args {
	if filter == "" {
		return filters.NewArgs()
	}
	k, v, _ := strings.Cut(filter, "=")
	return filters.NewArgs(filters.Arg(k, v))
}

// TestDesiredState checks the desired state that API clients see for a task whose internal desired state is RUNNING.
func TestDesiredState(t *testing.T) {
	run := uint64(0)
	for _, c := range []struct {
		state     swarm.TaskState
		iteration *uint64
		want      swarm.TaskState
	}{
		{swarm.TaskStatePending, nil, swarm.TaskStateRunning},
		{swarm.TaskStateRunning, nil, swarm.TaskStateRunning},
		{swarm.TaskStateFailed, nil, swarm.TaskStateShutdown},
		{swarm.TaskStateComplete, nil, swarm.TaskStateShutdown},
		{swarm.TaskStateRunning, &run, swarm.TaskStateComplete},
		{swarm.TaskStateComplete, &run, swarm.TaskStateComplete},
	} {
		w := controltest.New(t)
		s := w.Create(controltest.Spec("web"))
		w.Put(&api.Task{
			Meta: api.Meta{ID: "task1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, Iteration: c.iteration,
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: c.state},
		})
		tasks, err := serviceapi.Tasks(w.Control, args("desired-state="+string(c.want)))
		if err != nil || len(tasks) != 1 || tasks[0].DesiredState != c.want {
			t.Errorf("%s, job %v: %+v, %v; want %s", c.state, c.iteration != nil, tasks, err, c.want)
		}
	}
}

func TestTasks(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"stack": "st"} }))
	task := &api.Task{
		Meta: api.Meta{ID: "task1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1",
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
	}
	w.Put(task)
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	w.Put(&api.Task{
		Meta: api.Meta{ID: "task2"}, ServiceID: s.ID, Revision: w.Service(s.ID).Revision, Slot: 1, NodeID: "node1",
		DesiredState: swarm.TaskStateReady,
	})

	for filter, want := range map[string]int{
		"": 2, "service=web": 2, "node=n1": 2, "desired-state=running": 1, "desired-state=READY": 1, "_up-to-date=true": 1,
		"name=web.1": 2, "name=api": 0, "id=task1": 1, "label=stack=st": 2, "label=stack=other": 0, "runtime=plugin": 0, "runtime=container": 2,
	} {
		tasks, err := serviceapi.Tasks(w.Control, args(filter))
		if err != nil || len(tasks) != want {
			t.Errorf("filter %q: %d tasks, %v; want %d", filter, len(tasks), err, want)
		}
	}
	_, err := serviceapi.Tasks(w.Control, args("service=nosuch"))
	controltest.WantError(t, err, errdefs.IsNotFound, "service nosuch not found")
	_, err = serviceapi.Tasks(w.Control, args("desired-state=fine"))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "Invalid desired-state filter: 'fine': must be a task's state")
	if got, err := serviceapi.Task(w.Control, "web.1.task1"); err != nil || got.ID != "task1" {
		t.Errorf("by name: %v, %v", got.ID, err)
	}
	if err := serviceapi.Remove(t.Context(), w.Control, "web"); err != nil {
		t.Fatal(err)
	}
	if got, err := serviceapi.Tasks(w.Control, args("name=web.1")); err != nil || len(got) != 2 || got[0].Spec.ContainerSpec.Image != "busybox" {
		t.Errorf("tasks of a removed service: %+v, %v", got, err)
	}
}

func TestServiceStatusLeavesOutLostNodes(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Node{Meta: api.Meta{ID: "node2"}, Status: swarm.NodeStatus{State: swarm.NodeStateDown}})
	s := w.Create(controltest.Spec("web"))
	for i, node := range []string{"node1", "node2"} {
		w.Put(&api.Task{
			Meta: api.Meta{ID: fmt.Sprint("task", i)}, ServiceID: s.ID, NodeID: node,
			Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
	}
	services, err := serviceapi.List(w.Control, args("name=web"), true)
	if err != nil || len(services) != 1 || *services[0].ServiceStatus != (swarm.ServiceStatus{RunningTasks: 1, DesiredTasks: 1}) {
		t.Fatalf("%+v %v", services, err)
	}
}
