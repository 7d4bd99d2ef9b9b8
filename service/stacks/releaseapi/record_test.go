package releaseapi_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

const (
	ok     = api.ReleaseSucceeded
	failed = api.ReleaseFailed
)

func TestOnlyChangesAreReleases(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.deployImage(ok, "web:1")
	w.deploy(failed, func() {})
	w.deploy(ok, func() {
		w.set("web", replicas(3), func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"KEY=s3cret"} })
		w.set("db")
	})
	w.end(w.begin(api.DeploymentStatus{}), api.ReleaseEnding{Result: ok, After: map[string][]api.Dependency{"shop_web": {{Service: "shop_db"}}}})
	w.wantHistory("1 succeeded: +web", "2 succeeded: +db; web: replicas 1 -> 3, +env KEY", "3 succeeded: web: depends_on")
}

func TestChangesByHand(t *testing.T) {
	w := newWorld(t)
	w.set("web", replicas(0), controltest.Image("web:1"))
	w.check()
	w.set("web", controltest.Image("web:2"))
	w.check()
	w.set("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }, replicas(2))
	if w.check(); len(w.history()) != 2 {
		t.Errorf("scaling alone was recorded: %q", w.history())
	}
	w.deployImage(ok, "web:3")
	w.wantHistory("1 succeeded: +web (outside)", "2 succeeded: web: image web:1 -> web:2 (outside)",
		"3 unfinished: web: replicas 0 -> 2 (outside)", "4 succeeded: web: image web:2 -> web:3")
}

func TestResultOfDetached(t *testing.T) {
	w := newWorld(t)
	w.deployImage(api.ReleaseConverging, "web:1")
	if w.check() == 0 {
		t.Error("the leader does not wait for the tasks")
	}
	w.now = w.now.Add(11 * time.Minute)
	w.check()
	w.deployImage(api.ReleaseConverging, "web:2")
	w.takeBack()
	w.check()
	w.deploy(api.ReleaseConverging, func() { w.set("web", replicas(0)) })
	if again := w.check(); again != 0 {
		t.Errorf("the leader looks again in %s", again)
	}
	w.wantHistory("1 failed: +web", "2 rolled back: web: image web:1 -> web:2", "3 succeeded: web: replicas 1 -> 0")
}

// takeBack rolls back the service "web" the way the orchestrator does after a failed update.
func (w *world) takeBack() {
	was := w.named("web")
	s := api.Clone(was)
	s.Spec, s.Previous, s.Revision, s.PreviousRevision = *was.Previous, &was.Spec, was.PreviousRevision, was.Revision
	rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted, StartedAt: new(w.now), Message: "update rolled back due to failure"}, nil)
	w.Put(s)
}

func TestReleaseWithoutADeploymentIsClosed(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	w.begin(api.DeploymentStatus{Source: "commit abc"})
	w.set("web", controltest.Image("web:2"))
	w.wantHistory("1 succeeded: +web", "2 deploying: ")
	w.check()
	w.wantHistory("1 succeeded: +web", "2 unfinished: web: image web:1 -> web:2")
	if list, _ := releaseapi.History(w.Control, "shop"); list[0].Source != "commit abc" {
		t.Errorf("its source is %q", list[0].Source)
	}
}

func TestTwoDeploymentsAtOnce(t *testing.T) {
	w := newWorld(t)
	a := w.begin(api.DeploymentStatus{})
	w.set("web")
	b := w.begin(api.DeploymentStatus{})
	w.set("db")
	w.end(a, api.ReleaseEnding{Result: ok})
	w.end(b, api.ReleaseEnding{Result: failed})
	w.wantHistory("1 unfinished: +web", "2 failed: +db")

	c := w.begin(api.DeploymentStatus{})
	w.set("cache")
	for _, err := range controltest.Race(5, func(int) error {
		_, err := historytest.End(t.Context(), w.Control, c, api.ReleaseEnding{Result: ok})
		return err
	}) {
		w.must(err)
	}
	w.wantHistory("1 unfinished: +web", "2 failed: +db", "3 succeeded: +cache")
}

func TestHistoryIsBounded(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:0")
	for i := range 30 {
		w.deployImage(failed, fmt.Sprint("web:", i+1))
	}
	if h := w.history(); len(h) != 20 || h[0] != "1 succeeded: +web" || !strings.HasPrefix(h[1], "13 ") || w.View().Chunks.Len() != 20 {
		t.Errorf("%d chunks of %q", w.View().Chunks.Len(), h)
	}
}

// TestLargeStack records a stack with 4 MiB of specs that barely compress. The size matters because the store
// rejects transactions that are too large.
func TestLargeStack(t *testing.T) {
	w := newWorld(t)
	fill := func(from, to int) {
		for i := from; i < to; i++ {
			var text strings.Builder
			for text.Len() < 100<<10 {
				text.WriteString(rand.Text())
			}
			w.set(fmt.Sprint("s", i), label("text", text.String()))
		}
	}
	w.deploy(ok, func() { fill(0, 40) })
	w.deployImage(ok, "web:1")
	w.deployImage(ok, "web:2")
	w.wantHistory("2 succeeded: +web", "3 succeeded: web: image web:1 -> web:2")
	w.wantRollback(0, 2)

	large := w.begin(api.DeploymentStatus{})
	fill(40, 70)
	_, err := historytest.End(t.Context(), w.Control, large, api.ReleaseEnding{Result: ok})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "too large for a release")
	w.wantHistory("3 succeeded: web: image web:1 -> web:2", "4 succeeded: web: image web:2 -> web:1")

	w.deploy(ok, func() { // The stack can be deployed again, although its present state cannot be recorded.
		for i := 40; i < 70; i++ {
			w.remove(fmt.Sprint("s", i))
		}
	})
}

func TestHistoryEndsWithItsStack(t *testing.T) {
	w := newWorld(t)
	w.deploy(ok, func() { w.set("web", w.secret("shop_key", "shop", "a")) })
	w.remove("web")
	w.check()
	w.wantHistory("1 succeeded: +web") // The release history is kept, so a rollback can restore the removed service.
	w.must(secrets.Remove(t.Context(), w.Control, api.KindSecret, "shop_key"))
	w.check()
	if w.wantHistory(); w.View().Chunks.Len() > 0 {
		t.Error("chunks are left")
	}

	w.deployImage(ok, "web:1")
	_, err := releaseapi.Forget(t.Context(), w.Control, "shop")
	w.must(err)
	w.wantHistory("1 succeeded: +web") // The release history is kept because the stack still has a service.
	w.remove("web")
	_, err = releaseapi.Forget(t.Context(), w.Control, "shop")
	w.must(err)
	w.wantHistory()
}

func TestDrift(t *testing.T) {
	w := newWorld(t)
	w.deploy(ok, func() {
		for _, key := range []string{"changed", "scaled", "stopped", "removed", "restarted"} {
			w.set(key)
		}
		w.set("auto", label(api.AutoscaleLabel, "1-5"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 1e9}}
		})
		w.Upgraded("node1", true)
		w.set("web", label(api.FollowLabel, "1.*"), controltest.Image("web:1.0"))
	})
	since := w.now
	w.now = w.now.Add(time.Second)
	if got := releaseapi.Drift(w.View(), "shop", "", since); len(got) > 0 {
		t.Errorf("drift at once: %v", got)
	}
	w.set("changed", label("a", "b"))
	w.set("scaled", replicas(2))
	w.set("stopped", label(api.StoppedLabel, "true"))
	w.remove("removed")
	w.set("added")
	w.set("restarted", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	w.set("auto", replicas(4))
	w.set("web", controltest.Image("web:1.1"))
	followed := api.Clone(w.named("web"))
	followed.Followed = &api.Followed{Last: "web:1.1"}
	w.Put(followed)
	w.check() // Recording the manual changes as a release does not clear the drift.
	want := []string{"shop_added", "shop_changed", "shop_removed", "shop_scaled", "shop_stopped"}
	if got := releaseapi.Drift(w.View(), "shop", "", since); !slices.Equal(got, want) || len(w.history()) != 2 {
		t.Errorf("drift %v, want %v; history %q", got, want, w.history())
	}
	w.deploy(ok, func() { w.set("changed", label("a", "c")) }) // A deployment from another source does not clear the drift either.
	if got := releaseapi.Drift(w.View(), "shop", "", since); !slices.Equal(got, want) {
		t.Errorf("drift %v, want %v", got, want)
	}
}

func TestRightsToReleases(t *testing.T) {
	w := newWorld(t)
	ctx, own, other := t.Context(), w.LimitedTo("shop"), w.LimitedTo("blog")
	w.deploy(ok, func() {
		w.set("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = []string{"CAP_SYS_ADMIN"} })
	})
	w.set("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = nil })
	w.end(w.begin(api.DeploymentStatus{}), api.ReleaseEnding{Result: ok})
	step := releaseapi.RollbackStep{To: 1, Kind: api.KindService, Name: "shop_web"}
	_, err := releaseapi.RollBack(ctx, own, "shop", step)
	// A rollback needs the same permissions as making the change manually.
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "SYS_ADMIN")

	_, history := releaseapi.History(other, "shop")
	_, announce := releaseapi.Announce(ctx, other, "shop", endpoint.Announcement{})
	_, plan := releaseapi.PlanRollback(ctx, other, "shop", 1)
	_, back := releaseapi.RollBack(ctx, other, "shop", step)
	_, forget := releaseapi.Forget(ctx, other, "shop")
	for _, err := range []error{history, announce, plan, back, forget} {
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "of stack shop")
	}
}

func TestWhenStacksAreChecked(t *testing.T) {
	w := newWorld(t)
	w.set("web")
	w.set("db")
	feed := w.Watch(api.KindService, api.KindSecret)
	defer feed.Close()
	for _, c := range []struct {
		what   string
		change func()
		want   releaseapi.DueStacks
	}{
		{"a new leader", func() {}, releaseapi.DueStacks{"shop": w.now.Add(10 * time.Second)}},
		{"scaling", func() { w.set("web", replicas(2)) }, nil},
		{"a service of no stack", func() { w.Create(controltest.Spec("other")) }, nil},
		{"a label", func() { w.set("web", label("a", "b")) }, releaseapi.DueStacks{"shop": w.now.Add(10 * time.Second)}},
		{"a secret", func() { w.secret("key", "shop", "a") }, releaseapi.DueStacks{"shop": w.now.Add(10 * time.Second)}},
		{"a removal", func() { w.remove("db") }, releaseapi.DueStacks{"shop": w.now.Add(10 * time.Second)}},
		{"the last removal", func() { w.remove("web") }, releaseapi.DueStacks{"shop": w.now}},
	} {
		c.change()
		due := releaseapi.DueStacks{}
		dirty, all := feed.Take()
		if releaseapi.Note(due, w.View(), dirty, all, w.now); !maps.Equal(due, c.want) {
			t.Errorf("after %s: %v", c.what, due)
		}
	}
}

// A new leader repeats Begin and End for the deployment that it continues.
func TestRunsOfADeploymentShareItsReleases(t *testing.T) {
	w := newWorld(t)
	w.deployImage(ok, "web:1")
	d := w.begin(api.DeploymentStatus{})
	w.set("web", controltest.Image("web:2"))
	for range 2 {
		w.must(releaseapi.Begin(t.Context(), w.Control, d))
		w.end(d, api.ReleaseEnding{Result: failed, RevertTo: 1})
	}
	w.set("web", controltest.Image("web:1"))
	w.end(d, api.ReleaseEnding{Result: api.ReleaseRolledBack})
	w.wantHistory("1 succeeded: +web", "2 failed: web: image web:1 -> web:2", "3 rolled back: web: image web:2 -> web:1")
}

func TestResultIsStoredWithItsDeploymentOrNotAtAll(t *testing.T) {
	w := newWorld(t)
	d := w.begin(api.DeploymentStatus{})
	w.set("web")
	outdated := errors.New("outdated")
	err := releaseapi.End(t.Context(), w.Control, d, api.ReleaseEnding{Result: ok}, func(*store.Tx, releaseapi.Recorded) error { return outdated })
	if !errors.Is(err, outdated) {
		t.Errorf("got %v", err)
	}
	w.wantHistory("1 deploying: ")
}

func TestRevertTarget(t *testing.T) {
	failAndEndRevert := func(result api.ReleaseResult, revert func(*world)) func(*world) {
		return func(w *world) {
			d := w.begin(api.DeploymentStatus{})
			w.set("web", controltest.Image("web:2"))
			w.end(d, api.ReleaseEnding{Result: failed, RevertTo: 1})
			revert(w)
			w.end(d, api.ReleaseEnding{Result: result})
		}
	}
	nothing, change := func(*world) {}, func(w *world) { w.set("web", controltest.Image("web:1")) }
	for name, c := range map[string]struct {
		then func(*world) // It follows the successful release 1.
		want uint64
	}{
		"a success":                      {nothing, 1},
		"a failure that stays":           {func(w *world) { w.deployImage(failed, "web:2") }, 2},
		"a superseded deployment":        {func(w *world) { w.deployImage(api.ReleaseUnfinished, "web:2") }, 1},
		"a revert":                       {failAndEndRevert(api.ReleaseRolledBack, change), 3},
		"a revert without steps":         {failAndEndRevert(api.ReleaseRolledBack, nothing), 2},
		"a failed revert":                {failAndEndRevert(failed, change), 1},
		"a failed revert without a step": {failAndEndRevert(failed, nothing), 1},
	} {
		w := newWorld(t)
		w.deployImage(ok, "web:1")
		c.then(w)
		if got, _ := releases.RevertTarget(w.View(), "shop", w.begin(api.DeploymentStatus{}).Status.ID); got != c.want {
			t.Errorf("after %s: release %d, want %d: %q", name, got, c.want, w.history())
		}
	}
}
