package serviceapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func env(list ...string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = list }
}

func memory(bytes int64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: bytes}}
	}
}

// newVersion starts a canary of a service, as "service update --canary" does.
func newVersion(w *controltest.World, of *api.Service, change func(*swarm.ServiceSpec)) *api.Service {
	w.T.Helper()
	next := specs.Copy(of.Spec)
	next.Name, next.EndpointSpec = of.Spec.Name+"-canary", nil
	next.Labels = map[string]string{api.CanaryOfLabel: of.Spec.Name, api.CanaryLabel: "10%", api.CanaryCopyLabel: "true"}
	change(&next)
	return w.Create(next)
}

// newTrial starts a canary with the image app:2 and a running task. Its promotion is due when newTrial returns.
func newTrial(w *controltest.World, of *api.Service) *api.Service {
	w.T.Helper()
	canary := newVersion(w, of, func(s *swarm.ServiceSpec) {
		controltest.Image("app:2")(s)
		s.Labels[api.CanaryForLabel] = "1m"
	})
	w.PutTask(canary.ID, swarm.TaskStateRunning)
	w.Canaries = noFigures{}
	w.Now = func() time.Time { return time.Now().Add(time.Hour) }
	return canary
}

// followCanary evaluates a canary once, and reports whether the canary still exists.
func followCanary(w *controltest.World, stable, canary *api.Service) bool {
	w.T.Helper()
	err := serviceapi.FollowCanary(w.T.Context(), w.Control, w.View(), w.Service(stable.ID), w.Service(canary.ID), &serviceapi.Trial{})
	if err != nil {
		w.T.Fatal(err)
	}
	_, exists := w.View().Services.Get(canary.ID)
	return exists
}

// TestPromotionKeepsOtherChanges checks that promoting a canary applies the canary's changes to the main
// service, and keeps changes that were made to the main service in the meantime. Fields that were changed in
// both are reported as conflicts.
func TestPromotionKeepsOtherChanges(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Image("app:1"), env("A=1", "B=1")))
	canary := newVersion(w, web, func(s *swarm.ServiceSpec) {
		controltest.Image("app:2")(s)
		env("A=1", "B=1", "C=1")(s)
	})
	web = w.Change(web.ID, func(s *swarm.ServiceSpec) {
		env("A=2", "B=1")(s)
		memory(100 << 20)(s)
		s.TaskTemplate.ForceUpdate++
	})
	canary = w.Change(canary.ID, func(s *swarm.ServiceSpec) { s.Labels[api.CanaryLabel] = "50%" })
	promote := func() error { return serviceapi.Promote(t.Context(), w.Control, "web", canary.ID) }
	if err := promote(); err != nil {
		t.Fatal(err)
	}
	got, box := w.Service(web.ID), w.Service(web.ID).Spec.TaskTemplate.ContainerSpec
	if box.Image != "app:2" || strings.Join(box.Env, " ") != "A=2 B=1 C=1" || got.Spec.TaskTemplate.Resources.Limits.MemoryBytes != 100<<20 ||
		got.Spec.TaskTemplate.ForceUpdate != 1 || got.Revision == web.Revision || got.PreviousRevision != web.Revision {
		t.Errorf("%+v: %+v", got, box)
	}
	if err := promote(); err != nil || w.Service(web.ID).Revision != got.Revision {
		t.Errorf("a second promotion: %v", err)
	}

	w.Change(web.ID, controltest.Image("app:3"))
	controltest.WantError(t, promote(), errdefs.IsFailedPrecondition, "service web and its canary web-canary have both changed since the canary was started: image; give both")
	controltest.WantError(t, serviceapi.Promote(t.Context(), w.Control, "web", "web"), errdefs.IsInvalidArgument, "service web is not a canary of web")
}

// interrupted mocks nodes that run a callback while they are being queried for images, to simulate a
// concurrent change.
type interrupted struct {
	times int
	by    func()
}

func (i *interrupted) NodeImages(context.Context, string, []string) []api.NodeImage {
	if i.times > 0 {
		times := i.times - 1
		i.times = 0 // Set the counter to zero so that the callback's own requests do not trigger the callback again.
		i.by()
		i.times = times
	}
	return nil
}

func (*interrupted) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

// TestPromotionWhileOthersChange changes a service while a canary promotion is querying nodes and registries.
// Their responses describe the old state of the services, and must not undo the change.
func TestPromotionWhileOthersChange(t *testing.T) {
	for name, test := range map[string]struct {
		canary func(*swarm.ServiceSpec) // The change that the canary makes.
		// The name of the service that is changed during the promotion: the main service or the canary.
		change string
		times  int
		want   string // The expected image.
	}{
		"the service":     {env("A=2"), "web", 1, "app:3"},
		"the new version": {controltest.Image("app:2"), "web-canary", 1, "app:3"},
		"several times":   {env("A=2"), "web", serviceapi.Reask, "app:6"},
		"without end":     {env("A=2"), "web", 1000, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := controltest.NewPolicyWorld(t)
			w.Policy("registries", api.PolicySpec{Registries: []string{"docker.io"}})
			web := w.Create(controltest.Spec("web", controltest.Image("app:1"), env("A=1")))
			canary := newVersion(w, web, test.canary)
			changed := map[string]string{"web": web.ID, "web-canary": canary.ID}[test.change]
			next := 3
			w.Images = &interrupted{test.times, func() {
				w.Change(changed, controltest.Image(fmt.Sprintf("app:%d", next)))
				next++
			}}
			err := serviceapi.Promote(t.Context(), w.Control, "web", canary.ID)
			if test.want == "" {
				controltest.WantError(t, err, errdefs.IsConflict, "service web or its canary web-canary kept changing")
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			got, with := w.Service(web.ID).Spec.TaskTemplate.ContainerSpec, w.Service(canary.ID).Spec.TaskTemplate.ContainerSpec
			if got.Image != test.want || !specs.Same(got.Env, with.Env) {
				t.Errorf("%s with %q, want %s with %q", got.Image, got.Env, test.want, with.Env)
			}
		})
	}
}

// TestPromotionOfEarlierReleases covers canaries created by earlier shoal releases, which did not store the
// spec that a canary was based on.
func TestPromotionOfEarlierReleases(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Image("app:1"), env("A=1")))
	canary := api.Clone(newVersion(w, web, controltest.Image("app:2")))
	canary.CanaryBase = nil
	w.Put(canary)
	if err := serviceapi.Promote(t.Context(), w.Control, "web", canary.ID); err != nil || w.Service(web.ID).Spec.TaskTemplate.ContainerSpec.Image != "app:2" {
		t.Errorf("nothing else has changed: %v", err)
	}
	w.Change(web.ID, env("A=2"))
	controltest.WantError(t, serviceapi.Promote(t.Context(), w.Control, "web", canary.ID), errdefs.IsFailedPrecondition, "service web has changed since its canary web-canary was started")
}

type noFigures struct{}

func (noFigures) CanaryFigures(context.Context, api.CanaryQuestion) map[string]api.CanaryMetrics {
	return nil
}

// TestPromotionByItself checks that the automatic promotion of a canary keeps other changes to the service,
// and that a conflicting change aborts the canary.
func TestPromotionByItself(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*swarm.ServiceSpec)
		image     string // The expected image of the service afterwards.
		why       string // The expected reason why the canary was aborted.
	}{
		"others":   {env("A=2"), "app:2", ""},
		"conflict": {controltest.Image("app:3"), "app:3", "both changed since the canary was started: image"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			web := w.Create(controltest.Spec("web", controltest.Image("app:1"), env("A=1")))
			canary := newTrial(w, web)
			w.Change(web.ID, test.meanwhile)
			if err := serviceapi.FollowCanary(t.Context(), w.Control, w.View(), w.Service(web.ID), canary, &serviceapi.Trial{}); err != nil {
				t.Fatal(err)
			}
			got := w.Service(web.ID)
			want := specs.Copy(web.Spec)
			test.meanwhile(&want)
			if box := got.Spec.TaskTemplate.ContainerSpec; box.Image != test.image || !specs.Same(box.Env, want.TaskTemplate.ContainerSpec.Env) {
				t.Errorf("%+v", box)
			}
			_, runs := w.View().Services.Get(canary.ID)
			if u := got.UpdateStatus; runs != (test.why == "") || test.why != "" && (u == nil || !strings.Contains(u.Message, test.why)) {
				t.Errorf("the new version runs: %v; %+v", runs, u)
			}
		})
	}
}

// TestPromotionRolledBack checks that a canary is not promoted again after its promotion was rolled back.
func TestPromotionRolledBack(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
	canary := newTrial(w, web)
	follow := func(state swarm.UpdateState) {
		t.Helper()
		s, at := api.Clone(w.Service(web.ID)), w.Now()
		rollouttest.SetStatus(s, &swarm.UpdateStatus{State: state, StartedAt: &at, Message: "it failed"}, nil)
		s.PromotedCanary = canary.Revision
		w.Put(s)
		if err := serviceapi.FollowCanary(t.Context(), w.Control, w.View(), w.Service(web.ID), canary, &serviceapi.Trial{}); err != nil {
			t.Fatal(err)
		}
		if got := w.Service(web.ID).Spec.TaskTemplate.ContainerSpec.Image; got != "app:1" {
			t.Errorf("%s: %s", state, got)
		}
	}
	follow(swarm.UpdateStateRollbackStarted)
	if _, runs := w.View().Services.Get(canary.ID); !runs {
		t.Error("the new version ended during the rollback")
	}
	follow(swarm.UpdateStateRollbackCompleted)
	if _, runs := w.View().Services.Get(canary.ID); runs || !strings.Contains(w.Service(web.ID).UpdateStatus.Message, "and then rolled back: it failed") {
		t.Errorf("the new version runs: %v; %+v", runs, w.Service(web.ID).UpdateStatus)
	}
}

// TestFailedUpdateBeforeAPromotion undoes a failed update with another update instead of a rollback. The canary must be
// promoted afterwards only if the failed update was not its own promotion.
func TestFailedUpdateBeforeAPromotion(t *testing.T) {
	for failed, want := range map[string]string{"app:2": "app:1", "app:3": "app:2"} {
		t.Run(failed, func(t *testing.T) {
			w := controltest.New(t)
			web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
			canary := newTrial(w, web)
			w.Change(web.ID, controltest.Image(failed))
			paused := api.Clone(w.Service(web.ID))
			paused.FailedRevisions = []string{paused.Revision}
			w.Put(paused)
			w.Change(web.ID, controltest.Image("app:1"))

			if err := serviceapi.FollowCanary(t.Context(), w.Control, w.View(), w.Service(web.ID), canary, &serviceapi.Trial{}); err != nil {
				t.Fatal(err)
			}
			if got := w.Service(web.ID).Spec.TaskTemplate.ContainerSpec.Image; got != want {
				t.Errorf("the service has the image %s, want %s", got, want)
			}
			if _, runs := w.View().Services.Get(canary.ID); runs != (want == "app:2") {
				t.Errorf("the canary runs: %v", runs)
			}
		})
	}
}

func TestAbortKeepsTheStatusOfAFailedUpdate(t *testing.T) {
	for name, test := range map[string]struct {
		state          swarm.UpdateState
		isBeforeCanary bool
		want           api.ReasonCode
	}{
		"paused":                        {swarm.UpdateStatePaused, true, api.ReasonTaskFailed},
		"rolled back beside the canary": {swarm.UpdateStateRollbackCompleted, false, api.ReasonTaskFailed},
		"rolled back before the canary": {swarm.UpdateStateRollbackCompleted, true, api.ReasonCanaryEnded},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
			// The start time is the same in all cases, as after a clock was set back.
			status := &swarm.UpdateStatus{State: test.state, StartedAt: new(time.Unix(1, 0)), Message: "it failed"}
			fail := func() {
				failed := api.Clone(w.Service(web.ID))
				rollouttest.SetStatus(failed, status, &api.Reason{Code: api.ReasonTaskFailed})
				w.Put(failed)
			}
			if test.isBeforeCanary {
				fail()
			}
			canary := newTrial(w, web)
			w.Change(web.ID, controltest.Image("app:3")) // This conflict aborts the canary.
			fail()

			runs := followCanary(w, web, canary)
			if got := w.Service(web.ID); runs || got.UpdateStatus.State != test.state || got.Rollout().Reason.Code != test.want {
				t.Errorf("the canary runs: %v; %+v, %+v", runs, got.UpdateStatus, got.Rollout().Reason)
			}
		})
	}
}

func TestMergeTasks(t *testing.T) {
	type change = func(*swarm.ServiceSpec)
	all := func(changes ...change) change {
		return func(s *swarm.ServiceSpec) {
			for _, c := range changes {
				c(s)
			}
		}
	}
	box := func(c func(*swarm.ContainerSpec)) change {
		return func(s *swarm.ServiceSpec) { c(s.TaskTemplate.ContainerSpec) }
	}
	mounts := func(pairs ...string) change {
		return box(func(c *swarm.ContainerSpec) {
			c.Mounts = nil
			for i := 0; i < len(pairs); i += 2 {
				c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: pairs[i], Target: pairs[i+1]})
			}
		})
	}
	args := func(list ...string) change { return box(func(c *swarm.ContainerSpec) { c.Args = list }) }
	logs := func(driver, key, value string) change {
		return func(s *swarm.ServiceSpec) {
			s.TaskTemplate.LogDriver = &swarm.Driver{Name: driver, Options: map[string]string{key: value}}
		}
	}
	cpus := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 1e9}}
	}
	both := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 1e9, MemoryBytes: 1 << 60}}
	}
	none := func(*swarm.ServiceSpec) {}
	for name, test := range map[string]struct {
		base, ours, theirs, want change
		conflicts                string
	}{
		"nothing":             {none, none, none, none, ""},
		"ours":                {env("A=1"), env("A=2"), env("A=1"), env("A=2"), ""},
		"theirs":              {env("A=1"), env("A=1"), env("A=2"), env("A=2"), ""},
		"the same":            {env("A=1"), env("A=2"), env("A=2"), env("A=2"), ""},
		"variables":           {env("A=1", "B=1", "C=1"), env("A=2", "C=1", "D=1"), env("A=1", "B=1", "C=3", "E=1"), env("A=2", "C=3", "E=1", "D=1"), ""},
		"a variable":          {env("A=1", "db_Host=1"), env("A=1", "db_Host=2"), env("A=1", "db_Host=3"), env("A=1", "db_Host=3"), "env db_Host"},
		"removed and changed": {env("A=1"), env(), env("A=2"), env("A=2"), "env A"},
		"new in both":         {none, env("A=1"), env("A=2"), env("A=2"), "env A"},
		"limits":              {none, cpus, memory(1 << 60), both, ""},
		"a limit":             {memory(1 << 30), memory(2 << 30), memory(3 << 30), memory(3 << 30), "resources limits memory bytes"},
		"mounts":              {mounts("a", "/a"), mounts("a", "/a", "b", "/b"), mounts("c", "/a"), mounts("c", "/a", "b", "/b"), ""},
		"a mount":             {mounts("a", "/a"), mounts("b", "/a"), mounts("c", "/a"), mounts("c", "/a"), "mounts /a"},
		"arguments":           {args("x"), args("x", "y"), args("z", "x"), args("z", "x"), "args"},
		"log drivers":         {none, logs("gelf", "a", "1"), logs("json-file", "b", "1"), logs("json-file", "b", "1"), "log driver"},
		"two fields":          {none, all(args("x"), env("A=1")), all(args("y"), env("A=2")), all(args("y"), env("A=2")), "args, env A"},
		"an empty list":       {none, box(func(c *swarm.ContainerSpec) { c.Ulimits = []*container.Ulimit{} }), args("x"), args("x"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			base, ours, theirs, want := controltest.Spec("a", test.base), controltest.Spec("a", test.ours), controltest.Spec("a", test.theirs), controltest.Spec("a", test.want)
			got, conflicts, err := specs.Merge(&base.TaskTemplate, &ours.TaskTemplate, &theirs.TaskTemplate)
			if err != nil || !specs.Same(got, want.TaskTemplate) || strings.Join(conflicts, ", ") != test.conflicts {
				t.Errorf("%+v: %+v; conflicts %q, want %s", got, got.ContainerSpec, conflicts, test.conflicts)
			}
		})
	}
}
