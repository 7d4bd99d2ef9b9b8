package hookapi_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

// world is a test cluster with a fake registry. All tags have the same digest, which is one letter repeated 64 times.
type world struct {
	*controltest.World
	depose func()

	mu     sync.Mutex
	letter string
	err    error
	asked  int
}

func image(letter string) string { return "app:v1@sha256:" + strings.Repeat(letter, 64) }

func (w *world) Current(context.Context, string, []string) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked++
	return strings.TrimPrefix(image(w.letter), "app:v1@"), w.err
}

func (w *world) Tags(context.Context, string, []string) ([]string, error) {
	return nil, errors.ErrUnsupported
}

func (w *world) push(letter string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.letter, w.err = letter, err
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{World: controltest.New(t), letter: "a"}
		w.Upgraded("node1", true)
		for name, ref := range map[string]string{"shop_web": image("a"), "shop_worker": image("a"), "shop_db": "db@sha256:" + strings.Repeat("0", 64), "blog_web": image("a")} {
			w.Create(controltest.Spec(name, func(s *swarm.ServiceSpec) {
				s.Labels, s.TaskTemplate.ContainerSpec.Image = map[string]string{api.StackLabel: name[:4]}, ref
			}))
		}
		w.lead()
		defer func() { w.depose() }()
		test(t, w)
	})
}

func (w *world) lead() {
	ctx, cancel := context.WithCancel(w.T.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = hookapi.Leader{Control: w.Control, Registries: w, Pause: hookapi.Pause}.Run(ctx) })
	w.depose = func() { cancel(); done.Wait() }
}

func (w *world) create(by *control.Control, spec api.HookSpec) string {
	w.T.Helper()
	h, err := hookapi.Create(w.T.Context(), by, spec)
	if err != nil {
		w.T.Fatal(err)
	}
	return h.ID
}

func (w *world) call(id string) uint64 {
	w.T.Helper()
	round, err := hookapi.Call(w.T.Context(), w.Control, id)
	if err != nil {
		w.T.Fatal(err)
	}
	return round
}

func (w *world) ends(id string, state api.HookState, text string) api.HookResult {
	w.T.Helper()
	ctx, cancel := context.WithTimeout(w.T.Context(), time.Minute)
	defer cancel()
	result := hookapi.Wait(ctx, w.Control, id, w.call(id))
	if result.State != state || !strings.Contains(result.Error, text) {
		w.T.Fatalf("got %+v, want %s: %s", result, state, text)
	}
	return result
}

func (w *world) named(name string) *api.Service {
	s, _ := control.FindService(w.View(), name)
	return s
}

func (w *world) runs(name, letter string) {
	w.T.Helper()
	if got := w.named(name).Spec.TaskTemplate.ContainerSpec.Image; got != image(letter) {
		w.T.Fatalf("%s has %s, want %s", name, got, image(letter))
	}
}

func (w *world) updateIs(name string, state swarm.UpdateState) {
	s := api.Clone(w.named(name))
	rollouttest.SetStatus(s, &swarm.UpdateStatus{State: state, Message: string(state)}, &api.Reason{})
	w.Put(s)
}

func TestThousandCallsOneUpdate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Stack: "shop"})
		_, before := controltest.Audited(t, w.Control, 0)
		index := w.View().Index
		w.push("b", nil)
		for range 1000 {
			w.call(id)
			time.Sleep(60 * time.Millisecond)
			// The webhook may start processing calls at this exact moment, so wait for that to finish. A
			// conflicting call would be retried, and its failed attempt would be counted as a write.
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		w.runs("shop_web", "b")
		w.runs("shop_worker", "b")
		w.runs("blog_web", "a")
		updates, _ := controltest.Audited(t, w.Control, before)
		if len(updates) != 2 {
			t.Errorf("want one update of each of two services, got %q", updates)
		}
		hook, _ := w.View().Hooks.Get(id)
		rounds := int(hook.Done)
		if most := int(time.Minute/hookapi.Pause) + 1; rounds > most || w.asked != rounds {
			t.Errorf("%d rounds asked the registry %d times, want at most %d rounds that ask once each", rounds, w.asked, most)
		}
		// Each round of webhook processing makes three writes: when it is requested, when it starts, and when
		// it finishes.
		if got, want := int(w.View().Index-index), 3*rounds+len(updates); got != want {
			t.Errorf("%d writes in %d rounds, want %d", got, rounds, want)
		}
	})
}

func TestResults(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Service: "shop_web"})
		w.ends(id, api.HookSucceeded, "")
		w.push("b", nil)
		if got := w.ends(id, api.HookSucceeded, "").Images; len(got) != 1 || got["shop_web"] != image("b") {
			t.Errorf("images: %v", got)
		}
		w.updateIs("shop_web", swarm.UpdateStateUpdating)
		w.ends(id, api.HookTimedOut, "continues in the background")
		w.updateIs("shop_web", swarm.UpdateStatePaused)
		w.ends(id, api.HookFailed, "the update is paused")

		// The most recent push takes effect, even if it moves the tag back to an earlier image.
		w.updateIs("shop_web", swarm.UpdateStateUpdating)
		w.push("a", nil)
		w.ends(id, api.HookSucceeded, "")
		w.runs("shop_web", "a")

		w.push("c", nil)
		w.ends(id, api.HookSucceeded, "")
		s := w.named("shop_web")
		if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true}); err != nil {
			t.Fatal(err)
		}
		w.updateIs("shop_web", swarm.UpdateStateRollbackCompleted)
		w.ends(id, api.HookFailed, "is not tried again")
		w.runs("shop_web", "a")
		w.push("a", nil) // The tag now points to the image that is already running.
		w.ends(id, api.HookSucceeded, "")

		w.push("d", errors.New("registry away"))
		w.ends(id, api.HookFailed, "service shop_web: app:v1: registry away")
		if got := hookapi.List(w.Control)[0]; !strings.Contains(got.Problem, "registry away") || got.Secret != "" {
			t.Errorf("listed: %+v", got)
		}
		w.ends(w.create(w.Control, api.HookSpec{Service: "shop_db"}), api.HookFailed, "has no tag")
	})
}

// A webhook waits for a service update that is already in progress. That update may have been started by
// shoal.follow, by another webhook, or by a previous leader that failed before it finished processing the
// call.
func TestWaitsForAnUpdateThatHasBegun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.push("b", nil)
		w.ends(w.create(w.Control, api.HookSpec{Stack: "shop"}), api.HookSucceeded, "")
		w.updateIs("shop_web", swarm.UpdateStateUpdating)
		w.ends(w.create(w.Control, api.HookSpec{Service: "shop_web"}), api.HookTimedOut, "continues in the background")
		w.updateIs("shop_web", swarm.UpdateStatePaused)
		w.ends(w.create(w.Control, api.HookSpec{Name: "late", Service: "shop_web"}), api.HookFailed, "the update is paused")
	})
}

func TestLookThatFailsDuringADeployment(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Put(&api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop"}})
		id := w.create(w.Control, api.HookSpec{Stack: "shop"})
		round, result := w.call(id), make(chan api.HookResult, 1)
		go func() { result <- hookapi.Wait(t.Context(), w.Control, id, round) }()
		for _, change := range []func(*api.GitStack){
			func(g *api.GitStack) {
				g.Looked, g.Last = g.Asked, &api.GitDeployment{Commit: "b", State: api.GitDeploying}
			},
			func(g *api.GitStack) { g.Problem = "connection refused" },
			func(g *api.GitStack) { g.Last = &api.GitDeployment{Commit: "b", State: api.GitDeployed} },
		} {
			time.Sleep(time.Minute)
			g, _ := w.View().GitStacks.Get("g")
			g = api.Clone(g)
			change(g)
			w.Put(g)
		}
		if got := <-result; got.State != api.HookSucceeded || got.Commit != "b" {
			t.Errorf("got %+v", got)
		}
		g, _ := w.View().GitStacks.Get("g")
		g = api.Clone(g)
		g.Looked++ // The repository check for the next webhook call fails too.
		w.Put(g)
		w.ends(id, api.HookFailed, "connection refused")
	})
}

func TestFollowedImageThatWasRolledBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := api.Clone(w.named("shop_web"))
		s.Spec.Labels = map[string]string{api.StackLabel: "shop", api.FollowLabel: "digest"}
		s.Followed = &api.Followed{Last: image("b")}
		w.Put(s)
		w.updateIs("shop_web", swarm.UpdateStateRollbackCompleted)
		w.push("b", nil)
		w.ends(w.create(w.Control, api.HookSpec{Service: "shop_web"}), api.HookFailed, "is not tried again")
		w.runs("shop_web", "a")
	})
}

func TestCallRepeatsAnUpdateThatHasFailed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Service: "shop_web"})
		w.push("b", nil)
		w.ends(id, api.HookSucceeded, "")
		s := w.named("shop_web")
		if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true}); err != nil {
			t.Fatal(err)
		}
		s = api.Clone(w.named("shop_web"))
		s.SetRollouts(api.Rollouts{{
			ID: "automatic", Kind: api.RolloutRollback, Phase: api.RolloutFinished, Result: api.RolloutSucceeded,
			Reason: api.Reason{Code: api.ReasonTaskFailed},
		}})
		w.Put(s)
		w.runs("shop_web", "a")
		w.ends(id, api.HookSucceeded, "")
		w.runs("shop_web", "b")
	})
}

func TestCallOutlivesTheLeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Service: "shop_web"})
		w.depose()
		w.push("b", nil)
		w.call(id)
		w.lead()
		synctest.Wait()
		w.runs("shop_web", "b")
	})
}

func TestRights(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ci := w.LimitedTo("shop")
		for _, spec := range []api.HookSpec{{Stack: "blog"}, {Service: "blog_web"}, {Stack: "none"}} {
			_, err := hookapi.Create(t.Context(), ci, spec)
			controltest.WantError(t, err, errdefs.IsNotFound, "not found")
		}
		w.create(w.Control, api.HookSpec{Stack: "blog"})
		id := w.create(ci, api.HookSpec{Service: "shop_web"})
		controltest.WantError(t, hookapi.Remove(t.Context(), ci, "blog"), errdefs.IsNotFound, "hook blog")
		if all := hookapi.List(ci); len(all) != 1 || all[0].Name != "shop_web" {
			t.Errorf("listed: %+v", all)
		}
		if err := clusterapi.RemoveToken(t.Context(), w.Control, ci.Caller().Name); err != nil {
			t.Fatal(err)
		}
		w.push("b", nil)
		w.ends(id, api.HookFailed, "was removed")
		w.runs("shop_web", "a")
	})
}
