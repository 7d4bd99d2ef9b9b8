package serviceapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func withLabels(pairs ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		for p := range slices.Chunk(pairs, 2) {
			s.Labels[p[0]] = p[1]
		}
	}
}

func mounting(m mount.Mount) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{m} }
}

var migrates = withLabels(api.BeforeLabel, `./manage.py migrate --name "a b"`)

func upgradedWorld(t *testing.T) *controltest.World {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	return w
}

// succeed simulates that a service's pre-update command has succeeded. It ends the hold on the update, as the
// orchestrator does.
func succeed(w *controltest.World, id string) *api.Service {
	s := api.Clone(w.Service(id))
	orchestrator.EndHold(s, w.View().Revisions.By(store.ByService, id), s.Revision)
	rollouttest.SetStatus(s, nil, nil)
	w.Put(s)
	return w.Service(id)
}

func specOfTask(w *controltest.World, id string) swarm.ServiceSpec {
	t, _ := w.View().Tasks.Get(id)
	r, _ := w.View().Revisions.Get(t.Revision)
	return r.Spec
}

func TestBeforeRefusals(t *testing.T) {
	w := controltest.New(t)
	for want, change := range map[string]func(*swarm.ServiceSpec){
		"shoal.before=a && b: must be one command": withLabels(api.BeforeLabel, "a && b"),
		"shoal.before=a 'b: must be":               withLabels(api.BeforeLabel, "a 'b"),
		"shoal.before= : must be":                  withLabels(api.BeforeLabel, " "),
		"shoal.before.timeout=25h: must be":        withLabels(api.BeforeTimeoutLabel, "25h"),
		"has shoal.exclusive":                      withLabels(api.ExclusiveLabel, "true"),
		"is a job":                                 func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} },
		"a volume for each slot":                   mounting(mount.Mount{Type: "volume", Source: "d{{.Task.Slot}}", Target: "/d"}),
		"no effect without shoal.before":           func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.BeforeTimeoutLabel: "1m"} },
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", migrates, change), "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
	}
}

func TestWhichChangesRunBefore(t *testing.T) {
	w := upgradedWorld(t)
	s := w.Create(controltest.Spec("web", migrates, controltest.Publish(controltest.Host(80, 8080))))
	own := specOfTask(w, s.Hold.Task)
	if c := own.TaskTemplate.ContainerSpec; !slices.Equal(c.Args, []string{"./manage.py", "migrate", "--name", "a b"}) || c.Healthcheck.Test[0] != "NONE" || own.EndpointSpec != nil {
		t.Errorf("the command has %+v, %+v", c, own.EndpointSpec)
	}
	succeed(w, s.ID)
	for _, step := range []struct {
		name   string
		change func(*swarm.ServiceSpec)
		runs   bool
	}{
		{"scale", func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(0)) }, false},
		{"label", withLabels("a", "b"), false},
		{"placement", func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} }, false},
		{"image", controltest.Image("v2"), true},
		{"earlier tasks", controltest.Image("busybox"), false},
		{"another command alone", withLabels(api.BeforeLabel, "other"), false},
		{"earlier tasks after another command", controltest.Image("v2"), true},
		{"force", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }, true},
	} {
		if s = w.Change(s.ID, step.change); s.Hold != nil != step.runs || health.StoredUpdate(s).BeforeRuns() != step.runs {
			t.Errorf("%s: hold %+v, status %+v", step.name, s.Hold, s.UpdateStatus)
		}
		s = succeed(w, s.ID)
	}
	next := specs.Copy(s.Spec)
	controltest.Image("v3")(&next)
	for _, u := range []serviceapi.UpdateRequest{{Spec: next, SkipBefore: true}, {Rollback: true}, {Rollback: true, To: "1"}} {
		u.Version = w.Service(s.ID).Version
		if err := serviceapi.Update(t.Context(), w.Control, s.ID, u); err != nil || w.Service(s.ID).Hold != nil {
			t.Errorf("%+v: %v, hold %+v", u, err, w.Service(s.ID).Hold)
		}
	}
	if history, _ := serviceapi.History(w.Control, s.ID); len(history) != 7 {
		t.Errorf("history: %+v", history)
	}
}

func TestChangesWhileHeld(t *testing.T) {
	w := upgradedWorld(t)
	id := w.Create(controltest.Spec("web", migrates)).ID
	first := succeed(w, id)
	second := w.Change(id, controltest.Image("v2"))
	scaled := w.Change(id, func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(4)) })
	if *scaled.Hold != *second.Hold || api.Replicas(scaled.Previous.Mode) != 4 || !health.StoredUpdate(scaled).BeforeRuns() {
		t.Errorf("scaled: %+v", scaled)
	}
	third := w.Change(id, controltest.Image("v3"))
	if third.Hold.Task == second.Hold.Task || third.PreviousRevision != first.Revision || specs.ImageOf(third.Previous) != "busybox:latest" {
		t.Errorf("a second update: %+v", third)
	}
	if err := w.RollBackTo(id, ""); err != nil || w.Service(id).Hold != nil || w.Service(id).Revision != first.Revision {
		t.Fatalf("rollback: %v, %+v", err, w.Service(id))
	}
	for _, to := range []string{"", "2"} {
		controltest.WantError(t, w.RollBackTo(id, to), errdefs.IsFailedPrecondition, "as its shoal.before has not succeeded")
	}
	if w.Change(id, controltest.Image("v2")).Hold == nil {
		t.Error("tasks whose command has not succeeded went ahead without it")
	}
	if s := w.Change(id, func(s *swarm.ServiceSpec) { delete(s.Labels, api.BeforeLabel) }); s.Hold != nil || s.PreviousRevision != first.Revision {
		t.Errorf("without the label: %+v", s)
	}
}

func TestFailedBeforeIsTriedAgain(t *testing.T) {
	w := upgradedWorld(t)
	s := api.Clone(w.Create(controltest.Spec("web", migrates)))
	s.Hold = &api.Hold{Task: s.Hold.Task, Since: 1, Failed: "exit 1"}
	w.Put(s)
	if got := w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(2)) }); *got.Hold != *s.Hold {
		t.Errorf("after scaling: %+v", got.Hold)
	}
	if got := w.Change(s.ID, func(*swarm.ServiceSpec) {}); got.Hold.Task == s.Hold.Task || got.Hold.Failed != "" || got.Previous != nil {
		t.Errorf("after an update: %+v", got)
	}
}

func TestCanaryRunsBeforeOnce(t *testing.T) {
	w := upgradedWorld(t)
	stable := succeed(w, w.Create(controltest.Spec("web", migrates)).ID)
	canary := w.Create(controltest.Spec("web-canary", migrates, controltest.Image("v2"), withLabels(api.CanaryOfLabel, "web", api.CanaryLabel, "10%")))
	controltest.WantError(t, serviceapi.Promote(t.Context(), w.Control, stable.ID, canary.ID), errdefs.IsFailedPrecondition, "has not succeeded")
	succeed(w, canary.ID)
	if err := serviceapi.Promote(t.Context(), w.Control, stable.ID, canary.ID); err != nil || w.Service(stable.ID).Hold != nil || w.Service(stable.ID).Revision == stable.Revision {
		t.Errorf("promotion: %v, %+v", err, w.Service(stable.ID))
	}
}

func TestCanaryIsTriedAfterItsCommand(t *testing.T) {
	w := upgradedWorld(t)
	w.Canaries = noFigures{}
	stable := succeed(w, w.Create(controltest.Spec("web", migrates)).ID)
	canary := w.Create(controltest.Spec("web-canary", migrates, controltest.Image("v2"), withLabels(api.CanaryOfLabel, "web", api.CanaryLabel, "10%", api.CanaryForLabel, "10m")))
	command, _ := w.View().Tasks.Get(canary.Hold.Task)
	command = api.Clone(command)
	command.Status = swarm.TaskStatus{State: swarm.TaskStateComplete, Timestamp: time.Now().Add(30 * time.Minute)}
	w.Put(command)
	canary = succeed(w, canary.ID)
	w.PutTask(canary.ID, swarm.TaskStateRunning)
	for _, after := range []time.Duration{time.Minute, 11 * time.Minute} {
		w.Now = func() time.Time { return command.Status.Timestamp.Add(after) }
		if err := serviceapi.FollowCanary(t.Context(), w.Control, w.View(), stable, canary, &serviceapi.Trial{}); err != nil {
			t.Fatal(err)
		}
		if promoted := w.Service(stable.ID).Revision != stable.Revision; promoted != (after > 10*time.Minute) {
			t.Fatalf("%s after the command: promoted is %v", after, promoted)
		}
	}
}

func TestPreviewTellsOfBefore(t *testing.T) {
	w := upgradedWorld(t)
	s := succeed(w, w.Create(controltest.Spec("web", migrates)).ID)
	for name, tt := range map[string]struct {
		wish api.PreviewRequest
		runs bool
	}{
		"new":   {api.PreviewRequest{Spec: controltest.Spec("other", migrates)}, true},
		"image": {api.PreviewRequest{ID: s.ID, Spec: controltest.Spec("web", migrates, controltest.Image("v2"))}, true},
		"label": {api.PreviewRequest{ID: s.ID, Spec: controltest.Spec("web", migrates, withLabels("a", "b"))}, false},
	} {
		got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{tt.wish})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		warnings := strings.Join(got[0].Warnings, "\n")
		if got[0].Refused != "" || strings.Contains(warnings, api.BeforeLabel+" runs") != tt.runs || strings.Contains(warnings, "manage.py") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// TestCommandsNeedRights checks that a token cannot use a pre-update command to get privileges that the
// token's own services could not have.
func TestCommandsNeedRights(t *testing.T) {
	w := upgradedWorld(t)
	w.Create(controltest.Spec("shop_web", ofStack("shop")))
	w.Create(controltest.Spec("blog_web", ofStack("blog")))
	agent := w.Create(controltest.Spec("shop_agent", ofStack("shop"), mounting(mount.Mount{Type: "bind", Source: "/", Target: "/host"})))
	shop, viewer := w.LimitedTo("shop"), w.WithToken(api.TokenRequest{Role: access.View})
	controltest.WantError(t, w.ChangeAs(shop, agent.ID, migrates), errdefs.IsPermissionDenied, "may not run service shop_agent with")

	_, err := serviceapi.NewRun(t.Context(), shop, "shop_agent", api.RunOptions{})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not run service shop_agent with")
	_, err = serviceapi.NewRun(t.Context(), shop, "blog_web", api.RunOptions{})
	controltest.WantError(t, err, errdefs.IsNotFound, "blog_web not found")
	_, err = serviceapi.NewRun(t.Context(), shop, "shop_web", api.RunOptions{Stdin: true})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "exec")
	_, err = serviceapi.NewRun(t.Context(), viewer, "shop_web", api.RunOptions{})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "create")

	_, seen := controltest.Audited(t, w.Control, 0)
	task, err := serviceapi.NewRun(t.Context(), shop, "shop_web", api.RunOptions{Cmd: []string{"hunter2"}, Env: []string{"A=hunter2"}})
	if err != nil || task.OneOff.Scope == nil {
		t.Fatalf("in its stack: %v, %+v", err, task)
	}
	if log, _ := controltest.Audited(t, w.Control, seen); len(log) != 1 || !strings.HasSuffix(log[0], "run service shop_web: task "+task.ID+", image busybox:latest") {
		t.Errorf("audit log: %q", log)
	}
}

func TestRunCountsForQuota(t *testing.T) {
	w := upgradedWorld(t)
	s := w.Create(controltest.Spec("shop_web", ofStack("shop"), sized(1, 1)))
	limit(w, api.QuotaChange{Stack: "shop", NanoCPUs: cpus(2)})
	if _, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, api.RunOptions{}); err != nil {
		t.Fatal(err)
	}
	_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, api.RunOptions{})
	refusedBy(t, err, "quota of stack shop")
	refusedBy(t, w.ChangeAs(w.Control, s.ID, sized(2, 1)), "quota of stack shop")
}

// TestScalingWhileHeldKeepsTheQuota scales up a service while its update is on hold. The new replica count
// fits the quota with the new spec, but not with the old spec that is still running.
func TestScalingWhileHeldKeepsTheQuota(t *testing.T) {
	w := upgradedWorld(t)
	s := succeed(w, w.Create(controltest.Spec("shop_web", ofStack("shop"), migrates, sized(1, 4))).ID)
	limit(w, api.QuotaChange{Stack: "shop", NanoCPUs: cpus(4)})
	w.Change(s.ID, sized(1, 1))
	if s = w.Change(s.ID, sized(4, 1)); s.Hold == nil || api.Replicas(s.Previous.Mode) != 1 {
		t.Errorf("%d tasks of 4 CPUs, hold %+v", api.Replicas(s.Previous.Mode), s.Hold)
	}
}

func TestRunFollowsPolicies(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Upgraded("node1", true)
	s := w.Create(controltest.Spec("web", controltest.Image("registry.example.com/web:1")))
	w.Policy("ours", api.PolicySpec{Registries: []string{"registry.example.com/*"}})
	if _, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, api.RunOptions{Cmd: []string{"true"}}); err != nil {
		t.Fatal(err)
	}
	_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, api.RunOptions{Image: "busybox"})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "ours")
}

func TestRunOfAStoppedExclusiveServiceSaysWhatToDo(t *testing.T) {
	w := upgradedWorld(t)
	s := w.Create(controltest.Spec("db", func(s *swarm.ServiceSpec) {
		s.Labels = api.SetStopped(map[string]string{api.ExclusiveLabel: "true"}, true)
	}))
	_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, api.RunOptions{})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "start the service and use 'shoal exec'")
}
