package hookapi_test

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

// taskIs gives a service one task.
func (w *world) taskIs(name string, state swarm.TaskState, failures int) {
	s := w.named(name)
	t := &api.Task{Meta: api.Meta{ID: name}}
	if old, ok := w.View().Tasks.Get(name); ok {
		t = api.Clone(old)
	}
	t.ServiceID, t.Revision, t.Slot, t.NodeID = s.ID, s.Revision, 1, "node1"
	t.DesiredState, t.Status, t.Failures = swarm.TaskStateRunning, swarm.TaskStatus{State: state, Timestamp: time.Now()}, 0
	for range failures {
		t.Failures++
	}
	w.Put(t)
}

func TestWebhookFailsWhileAServiceIsDown(t *testing.T) {
	for _, target := range []string{"service", "stack", "git"} {
		inWorld(t, func(_ *testing.T, w *world) {
			spec := api.HookSpec{Stack: "shop"}
			switch target {
			case "service":
				spec = api.HookSpec{Service: "shop_web"}
			case "git":
				w.putGitStack()
			}
			id := w.create(w.Control, spec)
			w.taskIs("blog_web", swarm.TaskStateFailed, 0)
			w.ends(id, api.HookSucceeded, "")
			w.taskIs("shop_web", swarm.TaskStateFailed, 0)
			w.ends(id, api.HookFailed, "service shop_web: down")
			w.taskIs("shop_web", swarm.TaskStateStarting, 0)
			w.ends(id, api.HookTimedOut, "")
			w.taskIs("shop_web", swarm.TaskStateRunning, 5) // The service is between two crashes.
			w.ends(id, api.HookFailed, "service shop_web: unhealthy")
			w.taskIs("shop_web", swarm.TaskStateRunning, 1)
			w.ends(id, api.HookSucceeded, "")
			w.updateIs("shop_web", swarm.UpdateStatePaused)
			w.ends(id, api.HookFailed, "service shop_web: update paused")
		})
	}
}

func TestWebhookWaitsForTheRecheck(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.putGitStack()
		id := w.create(w.Control, api.HookSpec{Stack: "shop"})
		set := func(pending uint64, problem string) {
			g, _ := w.View().GitStacks.Get("g")
			g = api.Clone(g)
			g.PendingRecheck, g.RecheckProblem = pending, problem
			w.Put(g)
		}
		set(1, "")
		w.ends(id, api.HookTimedOut, "")
		set(0, "image was rolled back")
		w.ends(id, api.HookFailed, "image was rolled back")
	})
}

func TestPushEventOnlyPolls(t *testing.T) {
	for header, want := range map[[2]string]bool{
		{"X-GitHub-Event", "push"}: true, {"X-Gitlab-Event", "Push Hook"}: true, {"X-Event-Key", "repo:push"}: true,
		{"X-Event-Key", "diagnostics:ping"}: true,
		{"X-GitHub-Event", "package"}:       false, {"X-Gitlab-Event", "Pipeline Hook"}: false, {"User-Agent", "curl"}: false,
	} {
		h := http.Header{}
		h.Set(header[0], header[1])
		if hookapi.IsPushEvent(h) != want {
			t.Errorf("%v: want %v", header, want)
		}
	}
	inWorld(t, func(t *testing.T, w *world) {
		w.putGitStack()
		id := w.create(w.Control, api.HookSpec{Stack: "shop"})
		push := func() {
			_, err := hookapi.CallForPush(t.Context(), w.Control, id)
			w.must(err)
			synctest.Wait()
		}
		push()
		if g, _ := w.View().GitStacks.Get("g"); g.Asked != 1 || !g.PollOnly {
			t.Errorf("after a push event: %+v", g)
		}
		push()
		w.call(id) // This call shares its round with the push event.
		time.Sleep(time.Minute)
		if g, _ := w.View().GitStacks.Get("g"); g.Asked != 2 || g.PollOnly {
			t.Errorf("after a call from CI: %+v", g)
		}
	})
}

func TestWebhookWaitsForAnUpdateThatHasNotBegun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.putGitStack()
		id := w.create(w.Control, api.HookSpec{Stack: "shop"})
		w.taskIs("shop_web", swarm.TaskStateRunning, 0)
		round := w.call(id)
		time.Sleep(time.Second)
		w.Change(w.named("shop_web").ID, controltest.Image(image("b")))
		wait := func(want api.HookState) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if got := hookapi.Wait(ctx, w.Control, id, round); got.State != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
		wait(api.HookTimedOut)
		w.taskIs("shop_web", swarm.TaskStateRunning, 0)
		wait(api.HookSucceeded)
	})
}

func TestRollbackFailsTheCallAlthoughAnotherUpdateHasFollowed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Service: "shop_web"})
		w.push("b", nil)
		round := w.call(id)
		time.Sleep(time.Second)
		s := api.Clone(w.named("shop_web"))
		rollouts := slices.Clone(s.Rollouts)
		rollouts.Current().Phase, rollouts.Current().Result = api.RolloutFinished, api.RolloutRolledBack
		s.SetRollouts(append(rollouts,
			api.Rollout{ID: "back", Kind: api.RolloutRollback, Phase: api.RolloutFinished, Result: api.RolloutSucceeded, Message: "rolled back"},
			api.Rollout{ID: "next", Kind: api.RolloutUpdate, Phase: api.RolloutFinished, Result: api.RolloutSucceeded},
		))
		w.Put(s)
		if got := hookapi.Wait(t.Context(), w.Control, id, round); got.Error != "service shop_web: rolled back" {
			t.Errorf("got %+v", got)
		}
	})
}

func TestWebhookKeepsAnImageThatAUserHasChosen(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		id := w.create(w.Control, api.HookSpec{Service: "shop_web"})
		w.push("b", nil)
		w.ends(id, api.HookSucceeded, "")
		w.Change(w.named("shop_web").ID, controltest.Image(image("a")))
		w.ends(id, api.HookFailed, "rolled back or replaced")
		w.runs("shop_web", "a")
		w.push("c", nil)
		w.ends(id, api.HookSucceeded, "")
		w.runs("shop_web", "c")
	})
}
