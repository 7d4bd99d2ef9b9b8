package serviceapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// finishRollout does what the orchestrator does when all tasks of a service are up to date.
func finishRollout(w *controltest.World, id string) {
	s := api.Clone(w.Service(id))
	all := slices.Clone(s.Rollouts)
	all.Current().Phase = api.RolloutFinished
	all.Current().Result = api.RolloutSucceeded
	s.SetRollouts(all)
	w.Put(s)
}

func rollBack(w *controltest.World, id string) {
	w.T.Helper()
	request := serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true}
	if err := serviceapi.Update(w.T.Context(), w.Control, id, request); err != nil {
		w.T.Fatal(err)
	}
}

func imageOf(w *controltest.World, id string) string {
	return w.Service(id).Spec.TaskTemplate.ContainerSpec.Image
}

func TestCanaryIsPromotedOnce(t *testing.T) {
	for why, undo := range map[string]func(*controltest.World, string){
		"and then rolled back": func(w *controltest.World, id string) {
			// The rollback seems to be older than the promotion, because the clock was set back.
			later := w.Now
			w.Now = time.Now
			rollBack(w, id)
			w.Now = later
		},
		"a later update": func(w *controltest.World, id string) { w.Change(id, controltest.Image("app:1")) },
	} {
		t.Run(why, func(t *testing.T) {
			w := controltest.New(t)
			web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
			canary := newTrial(w, web)
			followCanary(w, web, canary)
			if !followCanary(w, web, canary) || imageOf(w, web.ID) != "app:2" {
				t.Fatalf("the canary must run until its promotion has finished; the image is %s", imageOf(w, web.ID))
			}
			undo(w, web.ID)
			finishRollout(w, web.ID)
			runs := followCanary(w, web, canary)
			if got := w.Service(web.ID).Rollout(); runs || imageOf(w, web.ID) != "app:1" || !strings.Contains(got.Message, why) {
				t.Errorf("the canary runs: %v; image %s, rollout %+v", runs, imageOf(w, web.ID), got)
			}
		})
	}
}

func TestRollbackOfAnotherUpdateDoesNotAbortACanary(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
	canary := newTrial(w, web)
	w.Change(web.ID, env("A=1"))
	rollBack(w, web.ID)
	finishRollout(w, web.ID)
	if !followCanary(w, web, canary) || imageOf(w, web.ID) != "app:2" {
		t.Fatalf("the canary was not promoted: %+v", w.Service(web.ID).Rollout())
	}
	finishRollout(w, web.ID)
	if followCanary(w, web, canary) {
		t.Error("the canary outlives its promotion")
	}
}

func TestCanaryIsPromotedOnlyWhileItRuns(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", controltest.Image("app:1")))
	canary := w.Change(newTrial(w, web).ID, controltest.Image("app:3")) // The running task still has app:2.
	w.PutTask(canary.ID, swarm.TaskStateFailed)
	if !followCanary(w, web, canary) || imageOf(w, web.ID) != "app:1" {
		t.Fatalf("a version that never ran was promoted or aborted: %+v", w.Service(web.ID).Rollout())
	}
	w.PutTask(canary.ID, swarm.TaskStateRunning)
	if followCanary(w, web, canary); imageOf(w, web.ID) != "app:3" {
		t.Errorf("the service has the image %s", imageOf(w, web.ID))
	}
}

func TestOnlyACopyRemovesNetworks(t *testing.T) {
	for isCopy, want := range map[bool]int{true: 1, false: 2} {
		w := newWorkloadWorld(t)
		web := w.Create(controltest.Spec("web", controltest.OnNetworks("front", "back")))
		spec := controltest.Spec("web", withLabels())
		if isCopy {
			spec = specs.ForCanary(spec)
		}
		spec.Name = specs.CanaryName("web")
		spec.Labels[api.CanaryOfLabel], spec.Labels[api.CanaryLabel] = "web", "10%"
		controltest.OnNetworks("front")(&spec)
		if err := serviceapi.Promote(t.Context(), w.Control, web.ID, w.Create(spec).ID); err != nil {
			t.Fatal(err)
		}
		if got := w.Service(web.ID).Spec.TaskTemplate.Networks; len(got) != want {
			t.Errorf("copy %v: the service has the networks %v, want %d", isCopy, got, want)
		}
	}
}

func TestPromotionTakesThePreDeployCommandWhole(t *testing.T) {
	web := controltest.Spec("shop_web",
		controltest.InStack("shop", api.BeforeLabel, "migrate", api.BeforeEntrypointLabel, "rake", api.BeforeTimeoutLabel, "1m"))
	for command, want := range map[string]api.BeforeCommand{
		"":          {Args: "migrate", Entrypoint: "rake"},
		"./upgrade": {Args: "./upgrade"},
	} {
		canary := controltest.Spec("shop_next", controltest.InStack("shop"))
		if command != "" {
			canary.Labels[api.BeforeLabel] = command
		}
		next, conflicts, err := specs.Promote(specs.WorkloadOf(&web).Tasks, &web, &canary)
		keepsTimeout := next.Labels[api.BeforeTimeoutLabel] != ""
		if err != nil || conflicts != nil || api.BeforeOf(next.Labels) != want || keepsTimeout != (command == "") {
			t.Errorf("%q: labels %v, conflicts %v, error %v", command, next.Labels, conflicts, err)
		}
	}
}

func TestHistoryListsOnlyTheChangesOfACanary(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("web", env("A=1"), func(s *swarm.ServiceSpec) {
		// The CLI sends these empty objects.
		s.TaskTemplate.ContainerSpec.DNSConfig = &swarm.DNSConfig{}
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{}, Reservations: &swarm.Resources{}}
		s.TaskTemplate.Placement = &swarm.Placement{}
	}))
	if err := serviceapi.Promote(t.Context(), w.Control, web.ID, newVersion(w, web, env("A=2")).ID); err != nil {
		t.Fatal(err)
	}
	r, _ := w.View().Revisions.Get(w.Service(web.ID).Revision)
	if want := []string{"env A"}; !slices.Equal(r.Changes, want) {
		t.Errorf("the changes are %q, want %q", r.Changes, want)
	}
}
